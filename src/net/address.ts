/** Socket addresses as text: one form for each address, whichever way it came. */
import { isIP, type Socket, SocketAddress } from 'node:net';

/** Where a client is. */
export interface Endpoint {
  /** IPv4, or IPv6 in its short form. */
  readonly ip: string;
  /** 0 where nobody said it. */
  readonly port: number;
}

/** The other side of a socket; "unknown" where it has gone. */
export function remoteEndpoint({
  remoteAddress,
  remotePort,
}: Partial<Pick<Socket, 'remoteAddress' | 'remotePort'>>): Endpoint {
  return { ip: plainIp(remoteAddress ?? '') ?? 'unknown', port: remotePort ?? 0 };
}

/** "ip:port"; IPv6 in brackets. */
export function endpointText({ ip, port }: Endpoint): string {
  return ip.includes(':') ? `[${ip}]:${port}` : `${ip}:${port}`;
}

/** An address in its usual form: IPv6 shortened and without a zone, IPv4 that came mapped into IPv6 as IPv4. Null when it is none. */
export function plainIp(text: string): string | null {
  const address = text.split('%', 1)[0];
  const family = isIP(address);
  if (family === 0) return null;
  if (family === 4) return address;
  const short = new SocketAddress({ address, family: 'ipv6' }).address;
  return short.startsWith('::ffff:') && short.includes('.') ? short.slice(7) : short;
}

/** Reads `1.2.3.4`, `1.2.3.4:567`, `2001:db8::1` and `[2001:db8::1]:567`; null for anything else. */
export function parseEndpoint(text: string): Endpoint | null {
  const parts = /^\[([^\]]+)\](?::([0-9]{1,5}))?$|^([^:]+):([0-9]{1,5})$/.exec(text);
  const ip = plainIp(parts?.[1] ?? parts?.[3] ?? text);
  const port = Number(parts?.[2] ?? parts?.[4] ?? 0);
  return ip === null || port > 65535 ? null : { ip, port };
}

/** Text of the 4 or 16 bytes of an address; "unknown" for anything else. */
export function ipOfBytes(bytes: Uint8Array): string {
  if (bytes.length === 4) return bytes.join('.');
  if (bytes.length !== 16) return 'unknown';
  const groups: string[] = [];
  for (let i = 0; i < 16; i += 2) groups.push(((bytes[i] << 8) | bytes[i + 1]).toString(16));
  return plainIp(groups.join(':')) ?? 'unknown';
}
