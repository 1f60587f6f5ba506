/** Reads the tables in which Linux lists the TCP sockets of a network namespace. */
import { closeSync, openSync, readSync } from 'node:fs';
import { SocketAddress } from 'node:net';

export function* linesOf(path: string, readBytes: number): Generator<string> {
  const file = openSync(path, 'r');
  try {
    const buffer = Buffer.alloc(readBytes);
    let rest = '';
    for (let size = readSync(file, buffer); size > 0; size = readSync(file, buffer)) {
      const lines = (rest + buffer.toString('latin1', 0, size)).split('\n');
      rest = lines.pop()!;
      yield* lines;
    }
  } finally {
    closeSync(file);
  }
}

/** The kernel prints an address as 32-bit numbers in the machine's byte order. */
export function decodeAddress(hex: string): string {
  const bytes = Buffer.from(Uint32Array.from(hex.match(/.{8}/g)!, (word) => Number.parseInt(word, 16)).buffer);
  if (bytes.length === 4) return bytes.join('.');
  return new SocketAddress({ family: 'ipv6', address: bytes.toString('hex').match(/.{4}/g)!.join(':') }).address;
}
