/** Parses and formats socket addresses, with one canonical text form for each address. */
import { isIP, type Socket, SocketAddress } from 'node:net';

/** An IP address and port. */
export interface Endpoint {
  /** An IPv4 address, or an IPv6 address in compressed form. */
  readonly ip: string;
  /** 0 if unknown. */
  readonly port: number;
}

/** Returns the remote end of a socket. The IP is "unknown" if the socket has closed. */
export function remoteEndpoint({
  remoteAddress,
  remotePort,
}: Partial<Pick<Socket, 'remoteAddress' | 'remotePort'>>): Endpoint {
  return { ip: plainIp(remoteAddress ?? '') ?? 'unknown', port: remotePort ?? 0 };
}

/** Formats an endpoint as "ip:port", with brackets around an IPv6 address. */
export function endpointText({ ip, port }: Endpoint): string {
  return ip.includes(':') ? `[${ip}]:${port}` : `${ip}:${port}`;
}

/**
 * Returns the canonical form of an IP address, or null if it is invalid. IPv6 is compressed and loses its zone.
 * IPv4-mapped IPv6 becomes IPv4.
 */
export function plainIp(text: string): string | null {
  const address = text.split('%', 1)[0];
  const family = isIP(address);
  if (family === 0) return null;
  if (family === 4) return address;
  const short = new SocketAddress({ address, family: 'ipv6' }).address;
  return short.startsWith('::ffff:') && short.includes('.') ? short.slice(7) : short;
}

/** Parses `1.2.3.4`, `1.2.3.4:567`, `2001:db8::1` or `[2001:db8::1]:567`. Returns null for anything else. */
export function parseEndpoint(text: string): Endpoint | null {
  const parts = /^\[([^\]]+)\](?::([0-9]{1,5}))?$|^([^:]+):([0-9]{1,5})$/.exec(text);
  const ip = plainIp(parts?.[1] ?? parts?.[3] ?? text);
  const port = Number(parts?.[2] ?? parts?.[4] ?? 0);
  return ip === null || port > 65535 ? null : { ip, port };
}

/** Formats a 4-byte or 16-byte IP address. Returns "unknown" for any other length. */
export function ipOfBytes(bytes: Uint8Array): string {
  if (bytes.length === 4) return bytes.join('.');
  if (bytes.length !== 16) return 'unknown';
  const groups: string[] = [];
  for (let i = 0; i < 16; i += 2) groups.push(((bytes[i] << 8) | bytes[i + 1]).toString(16));
  return plainIp(groups.join(':')) ?? 'unknown';
}
