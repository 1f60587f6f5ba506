/**
 * What seeds stand for, as the operating system says: hosts file, name servers, search domains. Addresses of a family that this
 * host does not have are left out, because nobody could dial them and say whether somebody is there.
 */
import { lookup } from 'node:dns/promises';
import { isIP, isIPv6 } from 'node:net';
import type { Resolution, Resolver } from '../core/ports.js';
import { ownAddresses } from '../net/listen.js';

/** All addresses of a name; rejects when it has none. */
export type Lookup = (name: string) => Promise<readonly string[]>;

const systemLookup: Lookup = async (name) => (await lookup(name, { all: true })).map(({ address }) => address);

/** The system's look-up occupies one of Node.js's four threads for files until a name server answers, so some are left free. */
const AT_ONCE = 2;

/** `canDial`: whether this host has a way to addresses of that family, or to itself. */
export function createResolver(find = systemLookup, canDial = (address: string) => hasFamilyOf(address)): Resolver {
  const waiting: (() => void)[] = [];
  let underWay = 0;
  const begin = (): void => {
    while (underWay < AT_ONCE && waiting.length > 0) {
      underWay++;
      (waiting.shift() as () => void)();
    }
  };
  return {
    resolve(seed, done) {
      const { host, port } = split(seed);
      if (isIP(host) !== 0) return done(usable(host, [host], port, canDial));
      waiting.push(() => {
        find(host)
          .then(
            (addresses) => usable(host, addresses, port, canDial),
            (error: NodeJS.ErrnoException) => ({ ok: false, why: error.code ?? error.message }) as const,
          )
          .then((resolution) => {
            underWay--;
            begin();
            done(resolution);
          });
      });
      begin();
    },
  };
}

function usable(
  host: string,
  addresses: readonly string[],
  port: string,
  canDial: (address: string) => boolean,
): Resolution {
  const found = [...new Set(addresses.filter(canDial))].map((address) => join(address, port));
  if (found.length > 0) return { ok: true, addresses: found };
  if (addresses.length === 0) return { ok: false, why: 'ENODATA' };
  const family = isIPv6(addresses[0]) ? 'IPv6' : 'IPv4';
  const which = addresses[0] === host ? 'it' : addresses.join(', ');
  return { ok: false, why: `${which} is ${family}, and this host has no ${family} address` };
}

/**
 * This host has an address of the same family: for loopback a loopback one, else one that reaches further than one link. Or nobody
 * knows. Which interface has it does not count: hosts that tell their routers where they are have theirs on `lo`.
 */
export function hasFamilyOf(address: string, own: readonly { readonly address: string }[] = ownAddresses()): boolean {
  const isSame = (one: string): boolean =>
    isIPv6(one) === isIPv6(address) && isLoopback(one) === isLoopback(address) && !one.startsWith('fe80:');
  return own.length === 0 || own.some((one) => isSame(one.address));
}

function isLoopback(address: string): boolean {
  return address === '::1' || address.startsWith('127.');
}

function split(seed: string): { host: string; port: string } {
  const at = seed.lastIndexOf(':');
  return { host: seed.slice(0, at).replace(/^\[|\]$/g, ''), port: seed.slice(at + 1) };
}

/** IPv6 in its shortest form, so that the same address is the same text. */
function join(address: string, port: string): string {
  if (!isIPv6(address)) return `${address}:${port}`;
  return `${new URL(`http://[${address}]`).hostname}:${port}`;
}
