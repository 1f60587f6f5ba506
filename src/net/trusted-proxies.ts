/**
 * Determines a client's address from X-Forwarded-For or, if that is absent, Forwarded (RFC 7239). The headers are used
 * only on connections from `trustedProxies`.
 */
import { BlockList, isIP } from 'node:net';
import { type Endpoint, parseEndpoint, plainIp } from './address.js';

/** A request's forwarding headers. Repeated headers are joined with commas, and a missing one is empty. */
export interface ForwardingHeaders {
  readonly xForwardedFor: string;
  readonly forwarded: string;
}

export class TrustedProxies {
  private readonly list = new BlockList();

  /** Takes IP addresses and CIDR networks that have passed `validateProxy`. */
  constructor(private readonly proxies: readonly string[]) {
    for (const proxy of proxies) {
      const [address, bits] = proxy.split('/');
      const family = familyOf(address);
      if (bits === undefined) this.list.addAddress(address, family);
      else this.list.addSubnet(address, Number(bits), family);
    }
  }

  /** True if no proxy is trusted, so that callers can skip reading the headers. */
  get none(): boolean {
    return this.proxies.length === 0;
  }

  /** Runs for every new client. It checks `none` first, because BlockList allocates an object for each lookup. */
  trusts(ip: string): boolean {
    return !this.none && isIP(ip) !== 0 && this.list.check(ip, familyOf(ip));
  }

  /**
   * Returns the client of a request received from `peer`: the rightmost untrusted address in the chain, or the leftmost
   * if all are trusted. Entries to the left of an unparsable one are ignored.
   */
  clientOf(peer: Endpoint, headers: ForwardingHeaders): Endpoint {
    if (!this.trusts(peer.ip)) return peer;
    const { xForwardedFor, forwarded } = headers;
    const chain = xForwardedFor !== '' ? xForwardedFor.split(',').map(unquoted) : forwardedFor(forwarded);
    let client = peer;
    for (const text of chain.reverse()) {
      const previous = parseEndpoint(text);
      if (previous === null) break;
      client = previous;
      if (!this.trusts(client.ip)) break;
    }
    return client;
  }
}

function familyOf(ip: string): 'ipv4' | 'ipv6' {
  return isIP(ip) === 6 ? 'ipv6' : 'ipv4';
}

const unquoted = (text: string): string => text.trim().replace(/^"(.*)"$/, '$1');

/** Matches up to the first unclosed quote. */
const QUOTES_CLOSED = /^(?:"(?:[^"\\]|\\.)*"|[^"])*/;
const ELEMENTS = /(?:"(?:[^"\\]|\\.)*"|[^,"])+/g;
const PARAMETERS = /(?:"(?:[^"\\]|\\.)*"|[^;"])+/g;

/**
 * Returns the `for=` value of each element of a Forwarded header (RFC 7239), or '' for an element without one. An
 * unclosed quote is treated as a separator. Otherwise a client could use such a quote to hide the element that the
 * proxy appends, and matching would take quadratic time.
 */
function forwardedFor(header: string): string[] {
  const [closed] = QUOTES_CLOSED.exec(header) as RegExpExecArray;
  const text = closed + header.slice(closed.length).replaceAll('"', ',');
  return (text.match(ELEMENTS) ?? []).map((element) => {
    const own = element.match(PARAMETERS)?.find((parameter) => /^\s*for\s*=/i.test(parameter));
    return own === undefined ? '' : unquoted(own.slice(own.indexOf('=') + 1));
  });
}

/** Returns an error message if a `trustedProxies` entry is neither an IP address nor a network, and null otherwise. */
export function validateProxy(text: string): string | null {
  const [address, bits, ...rest] = text.split('/');
  const family = isIP(address);
  if (family === 0 || plainIp(address) === null || rest.length > 0) return `"${text}" is not an IP address`;
  const maxBits = family === 4 ? 32 : 128;
  if (bits === undefined || (/^[0-9]{1,3}$/.test(bits) && Number(bits) <= maxBits)) return null;
  return `"${text}" is not a valid network: the part after "/" must be 0 to ${maxBits}`;
}
