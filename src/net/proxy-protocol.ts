/**
 * Parses the PROXY protocol header, versions 1 (text) and 2 (binary), in which a TCP proxy passes on the client's
 * address. Specification: https://www.haproxy.org/download/2.9/doc/proxy-protocol.txt
 */
import type { Socket } from 'node:net';
import { setIoTimeout } from '../runtime/timers.js';
import { type Endpoint, ipOfBytes, plainIp } from './address.js';

export type ProxyHeader =
  /** The bytes are a prefix of a header. Wait for more. */
  | { readonly is: 'more' }
  /** The connection does not start with a header. */
  | { readonly is: 'none' }
  /**
   * A header of `length` bytes. `client` is null for the proxy's own connections (LOCAL, UNKNOWN) and for non-IP
   * address families.
   */
  | { readonly is: 'header'; readonly length: number; readonly client: Endpoint | null }
  | { readonly is: 'broken'; readonly why: string };

/** How long to wait for a header. A proxy may connect without one and wait for the server to send first. */
const HEADER_TIMEOUT_MS = 3000;

/**
 * Reads the PROXY header from a trusted proxy's connection, then calls `done` with the socket paused and the remaining
 * bytes pushed back. `client` is null if there is no header or it has no client address. A malformed header destroys
 * the socket and calls `broken`. If the connection closes first, neither callback is called.
 */
export function awaitProxyHeader(
  socket: Socket,
  done: (client: Endpoint | null) => void,
  broken: (why: string) => void,
): void {
  let bytes: Buffer = Buffer.alloc(0);
  const stop = (): void => {
    cancelTimeout();
    socket.off('data', onData).off('end', onEnd).off('close', stop).pause();
  };
  const finish = (client: Endpoint | null, length: number): void => {
    stop();
    if (bytes.length > length) socket.unshift(bytes.subarray(length));
    done(client);
  };
  const onData = (chunk: Buffer): void => {
    bytes = Buffer.concat([bytes, chunk]);
    const header = readProxyHeader(bytes);
    if (header.is === 'header') finish(header.client, header.length);
    else if (header.is === 'none') finish(null, 0);
    else if (header.is === 'broken') {
      broken(header.why);
      socket.destroy();
    }
  };
  const onEnd = (): void => void socket.destroy();
  const cancelTimeout = setIoTimeout(HEADER_TIMEOUT_MS, () => finish(null, 0));
  socket.on('data', onData).on('end', onEnd).on('close', stop);
}

const V1_START = Buffer.from('PROXY ');
/** The specification's maximum line length, including CRLF. */
const V1_MAX_BYTES = 107;
const V2_START = Buffer.from('\r\n\r\n\0\r\nQUIT\n', 'latin1');
const V2_FIXED = 16;
/** Longer headers are rejected instead of buffered. The limit leaves ample room for all known extensions. */
const V2_MAX_BYTES = 4096;

export function readProxyHeader(bytes: Uint8Array): ProxyHeader {
  if (sharesPrefix(bytes, V1_START)) return bytes.length < V1_START.length ? { is: 'more' } : readText(bytes);
  if (sharesPrefix(bytes, V2_START)) return bytes.length < V2_FIXED ? { is: 'more' } : readBinary(bytes);
  return { is: 'none' };
}

/** Returns true if either argument is a prefix of the other. */
function sharesPrefix(bytes: Uint8Array, start: Buffer): boolean {
  const length = Math.min(bytes.length, start.length);
  return start.subarray(0, length).equals(bytes.subarray(0, length));
}

function readText(bytes: Uint8Array): ProxyHeader {
  const text = Buffer.from(bytes.subarray(0, V1_MAX_BYTES)).toString('latin1');
  const end = text.indexOf('\r\n');
  if (end < 0)
    return text.length < V1_MAX_BYTES
      ? { is: 'more' }
      : { is: 'broken', why: `no line ending within ${V1_MAX_BYTES} bytes` };
  const line = text.slice(0, end);
  const length = end + 2;
  if (/^PROXY UNKNOWN( |$)/.test(line)) return { is: 'header', length, client: null };
  const found = /^PROXY TCP[46] ([0-9a-fA-F:.]+) [0-9a-fA-F:.]+ ([0-9]{1,5}) [0-9]{1,5}$/.exec(line);
  const ip = plainIp(found?.[1] ?? '');
  if (found === null || ip === null) return { is: 'broken', why: line };
  return { is: 'header', length, client: { ip, port: Number(found[2]) } };
}

const LOCAL = 0;
const PROXY = 1;
const INET = 1;
const INET6 = 2;

function readBinary(bytes: Uint8Array): ProxyHeader {
  const header = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const version = header[12] >> 4;
  const command = header[12] & 15;
  const family = header[13] >> 4;
  const length = V2_FIXED + header.readUInt16BE(14);
  if (version !== 2 || command > PROXY)
    return { is: 'broken', why: `unsupported version and command byte ${header[12]}` };
  if (length > V2_MAX_BYTES) return { is: 'broken', why: `${length} bytes` };
  if (header.length < length) return { is: 'more' };
  const ipBytes = family === INET ? 4 : family === INET6 ? 16 : 0;
  if (command === LOCAL || ipBytes === 0) return { is: 'header', length, client: null };
  if (length < V2_FIXED + 2 * ipBytes + 4)
    return { is: 'broken', why: 'the header is too short for its address family' };
  const ip = ipOfBytes(header.subarray(V2_FIXED, V2_FIXED + ipBytes));
  return { is: 'header', length, client: { ip, port: header.readUInt16BE(V2_FIXED + 2 * ipBytes) } };
}
