/** Under which address others reach what this node has bound. */
import { isIPv4, isIPv6 } from 'node:net';
import { isLoopback } from '../config/cross-validation.js';
import { ownAddresses } from '../net/listen.js';

/** host:port that peers dial: as configured, else the bound address, else this machine's first address of the bound family. */
export function advertised(cluster: { readonly advertise: string; readonly bind: string }, port: number): string {
  if (cluster.advertise === '') return `${reachable(cluster.bind)}:${port}`;
  const at = cluster.advertise.lastIndexOf(':');
  // A manifest brackets whatever its pod has: an IPv4 address stays one.
  return `${bracketed(hostOf(cluster.advertise))}:${cluster.advertise.slice(at + 1)}`;
}

/**
 * A host that others can use for an address that is bound: for 0.0.0.0 and :: this machine's first address of that family that is
 * neither loopback nor of one link only. :: takes IPv4 as well, so where there is no such IPv6 address, it is the IPv4 one.
 */
export function reachable(bind: string): string {
  if (bind === '0.0.0.0') return firstOwn('IPv4') ?? '127.0.0.1';
  if (bind === '::') return bracketed(firstOwn('IPv6') ?? firstOwn('IPv4') ?? '::1');
  return bracketed(bind);
}

/** Whether a node that is meant for other machines, by its `bind` or its seeds, tells them an address that only its own one reaches. */
export function isHidden(
  { bind, seeds }: { readonly bind: string; readonly seeds: readonly string[] },
  address: string,
): boolean {
  return isLoopback(hostOf(address)) && [bind, ...seeds.map(hostOf)].some((host) => !isLoopback(host));
}

/** Whether the address that a node found for itself at its start, and goes on telling, is none of this machine's any more. */
export function hasMoved(
  { advertise, bind }: { readonly advertise: string; readonly bind: string },
  address: string,
  own: readonly { readonly address: string }[] = ownAddresses(),
): boolean {
  const isFound = advertise === '' && (bind === '0.0.0.0' || bind === '::') && !isLoopback(hostOf(address));
  return isFound && !own.some((one) => one.address === hostOf(address));
}

/** Whether ports of this host are bound to 0.0.0.0 while others reach it over IPv6 only. */
export function lacksIPv6(binds: readonly string[], reach = reachable): boolean {
  return binds.includes('0.0.0.0') && reach('0.0.0.0') === '127.0.0.1' && reach('::') !== '[::1]';
}

/** Without port and brackets. */
export function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':')).replace(/^\[|\]$/g, '');
}

function firstOwn(family: 'IPv4' | 'IPv6'): string | undefined {
  const isFar = (address: string): boolean => !/^fe[89ab]/i.test(address) && !address.startsWith('169.254.');
  return ownAddresses().find((one) => one.family === family && !one.internal && isFar(one.address))?.address;
}

/** IPv6 in brackets and in its shortest form, so that the same address is the same text. */
function bracketed(host: string): string {
  if (isIPv4(host) || !isIPv6(host.split('%')[0])) return host;
  return host.includes('%') ? `[${host}]` : new URL(`http://[${host}]`).hostname;
}
