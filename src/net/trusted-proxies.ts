/**
 * Whose word on a client's address is believed (`trustedProxies`), and what the headers of such proxies say: X-Forwarded-For,
 * or Forwarded (RFC 7239) where there is none. From anybody else they are ignored.
 */
import { BlockList, isIP } from 'node:net';
import { type Endpoint, parseEndpoint, plainIp } from './address.js';

/** The two headers of a request; several lines of one name joined with a comma; empty when there is none. */
export interface ForwardingHeaders {
  readonly xForwardedFor: string;
  readonly forwarded: string;
}

export class TrustedProxies {
  private readonly list = new BlockList();

  /** Addresses, or networks as `10.0.0.0/8`; those that are neither were refused by the configuration. */
  constructor(private readonly proxies: readonly string[]) {
    for (const proxy of proxies) {
      const [address, bits] = proxy.split('/');
      const family = familyOf(address);
      if (bits === undefined) this.list.addAddress(address, family);
      else this.list.addSubnet(address, Number(bits), family);
    }
  }

  /** Nobody is trusted, so nothing need be looked at. */
  get none(): boolean {
    return this.proxies.length === 0;
  }

  /** Asked for every client that comes, and a list makes an object for each address that it is asked about. */
  trusts(ip: string): boolean {
    return !this.none && isIP(ip) !== 0 && this.list.check(ip, familyOf(ip));
  }

  /**
   * The client of a request that came in from `peer`: the last address of the chain that no trusted proxy has, or the first
   * one where all are trusted. What stands before something unreadable is not believed.
   */
  clientOf(peer: Endpoint, headers: ForwardingHeaders): Endpoint {
    if (!this.trusts(peer.ip)) return peer;
    const { xForwardedFor, forwarded } = headers;
    const chain = xForwardedFor !== '' ? xForwardedFor.split(',').map(unquoted) : forwardedFor(forwarded);
    let client = peer;
    for (const text of chain.reverse()) {
      const before = parseEndpoint(text);
      if (before === null) break;
      client = before;
      if (!this.trusts(client.ip)) break;
    }
    return client;
  }
}

function familyOf(ip: string): 'ipv4' | 'ipv6' {
  return isIP(ip) === 6 ? 'ipv6' : 'ipv4';
}

const unquoted = (text: string): string => text.trim().replace(/^"(.*)"$/, '$1');

/** From the beginning to a quote that nothing closes. */
const QUOTES_CLOSED = /^(?:"(?:[^"\\]|\\.)*"|[^"])*/;
const ELEMENTS = /(?:"(?:[^"\\]|\\.)*"|[^,"])+/g;
const PARAMETERS = /(?:"(?:[^"\\]|\\.)*"|[^;"])+/g;

/**
 * The `for=` of each element of a Forwarded header, in order; an element without one as an empty text (RFC 7239, 4). A quote that nothing
 * closes separates: else a client could begin one that takes in what the proxy writes behind it. And each would be looked for to the end.
 */
function forwardedFor(header: string): string[] {
  const [closed] = QUOTES_CLOSED.exec(header) as RegExpExecArray;
  const text = closed + header.slice(closed.length).replaceAll('"', ',');
  return (text.match(ELEMENTS) ?? []).map((element) => {
    const own = element.match(PARAMETERS)?.find((parameter) => /^\s*for\s*=/i.test(parameter));
    return own === undefined ? '' : unquoted(own.slice(own.indexOf('=') + 1));
  });
}

/** Why a text of `trustedProxies` is neither an address nor a network; null when it is one. */
export function validateProxy(text: string): string | null {
  const [address, bits, ...rest] = text.split('/');
  const family = isIP(address);
  if (family === 0 || plainIp(address) === null || rest.length > 0) return `"${text}" is no address`;
  const most = family === 4 ? 32 : 128;
  if (bits === undefined || (/^[0-9]{1,3}$/.test(bits) && Number(bits) <= most)) return null;
  return `"${text}" is no network: the part after "/" must be 0 to ${most}`;
}
