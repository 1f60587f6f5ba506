/** Reads the number of connections that wait in the kernel for a listening socket to accept them. */
import { closeSync, openSync, readSync } from 'node:fs';
import { type AddressInfo, SocketAddress } from 'node:net';

/** The local address and port, the state, and `rx_queue`, which for a listening socket is the length of its accept queue. */
const SOCKET_LINE = /^ *\d+: (\w+):(\w+) \S+ (\w+) \w+:(\w+) /;
const LISTENING = '0A';
/** The kernel produces only the lines that are read, so small reads keep it from scanning the established connections. */
const READ_BYTES = 64;

/** Returns null if the system does not report the length, which only Linux does. */
export function acceptQueueLength({ address, family, port }: AddressInfo): number | null {
  try {
    for (const line of linesOf(family === 'IPv6' ? '/proc/self/net/tcp6' : '/proc/self/net/tcp')) {
      const fields = SOCKET_LINE.exec(line);
      if (fields === null) continue;
      // The listening sockets come first.
      if (fields[3] !== LISTENING) break;
      if (Number.parseInt(fields[2], 16) === port && decodeAddress(fields[1]) === address)
        return Number.parseInt(fields[4], 16);
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
  }
  return null;
}

function* linesOf(path: string): Generator<string> {
  const file = openSync(path, 'r');
  try {
    const buffer = Buffer.alloc(READ_BYTES);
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
function decodeAddress(hex: string): string {
  const bytes = Buffer.from(Uint32Array.from(hex.match(/.{8}/g)!, (word) => Number.parseInt(word, 16)).buffer);
  if (bytes.length === 4) return bytes.join('.');
  return new SocketAddress({ family: 'ipv6', address: bytes.toString('hex').match(/.{4}/g)!.join(':') }).address;
}
