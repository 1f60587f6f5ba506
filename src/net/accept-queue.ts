/** Reads the number of connections that wait in the kernel for a listening socket to accept them. */
import type { AddressInfo } from 'node:net';
import { decodeAddress, linesOf } from './tcp-table.js';

/** The local address and port, the state, and `rx_queue`, which for a listening socket is the length of its accept queue. */
const SOCKET_LINE = /^ *\d+: (\w+):(\w+) \S+ (\w+) \w+:(\w+) /;
const LISTENING = '0A';
/** The kernel produces only the lines that are read, so small reads keep it from scanning the established connections. */
const READ_BYTES = 64;

/** Returns null if the system does not report the length, which only Linux does. */
export function acceptQueueLength({ address, family, port }: AddressInfo): number | null {
  try {
    for (const line of linesOf(family === 'IPv6' ? '/proc/self/net/tcp6' : '/proc/self/net/tcp', READ_BYTES)) {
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
