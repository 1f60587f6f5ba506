/**
 * Finds the process that owns a TCP connection, so that a fault proxy can identify a dialer before the peer handshake.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

/** Returns the PID that owns the loopback connection between two ports, or undefined if none of `pids` does. */
export function processOf(from: number, to: number, pids: readonly number[]): number | undefined {
  const inode = inodeOf(from, to);
  return inode === undefined ? undefined : pids.find((pid) => has(pid, `socket:[${inode}]`));
}

/** In /proc/net/tcp, columns 1 and 2 are the local and remote address in hexadecimal, and column 9 is the inode. */
function inodeOf(from: number, to: number): string | undefined {
  const [local, remote] = [from, to].map((port) => `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`);
  for (const line of readFileSync('/proc/net/tcp', 'latin1').split('\n')) {
    const columns = line.trim().split(/\s+/);
    if (columns[1] === local && columns[2] === remote) return columns[9];
  }
  return undefined;
}

function has(pid: number, socket: string): boolean {
  const folder = `/proc/${pid}/fd`;
  try {
    return readdirSync(folder).some((fd) => target(`${folder}/${fd}`) === socket);
  } catch {
    return false; // The process has exited.
  }
}

function target(link: string): string | null {
  try {
    return readlinkSync(link);
  } catch {
    return null; // The descriptor was closed after it was listed.
  }
}
