/** Detects a node whose seeds are on a private network, but which advertises the address of a public interface. */
import { BlockList, isIPv6 } from 'node:net';
import { isLoopback } from '../../config/validation/cross-validation.js';
import type { Log, Resolver } from '../../core/ports.js';
import { createResolver } from '../../peer-transport/resolver.js';
import { hostOf } from '../settings/advertise.js';

const PRIVATE = new BlockList();
PRIVATE.addSubnet('10.0.0.0', 8);
PRIVATE.addSubnet('172.16.0.0', 12);
PRIVATE.addSubnet('192.168.0.0', 16);
// VPNs such as Tailscale use the shared address space of RFC 6598.
PRIVATE.addSubnet('100.64.0.0', 10);
PRIVATE.addSubnet('fc00::', 7, 'ipv6');

function isPrivate(address: string): boolean {
  const host = hostOf(address);
  return PRIVATE.check(host, isIPv6(host) ? 'ipv6' : 'ipv4');
}

/** Logs at most one warning, and none if the operator has chosen the address. */
export function warnOfPublicAddress(
  { advertise, bind, seeds }: { readonly advertise: string; readonly bind: string; readonly seeds: readonly string[] },
  address: string,
  log: Pick<Log, 'warn'>,
  resolver: Resolver = createResolver(),
): void {
  const isDetected = advertise === '' && (bind === '0.0.0.0' || bind === '::');
  if (!isDetected || isLoopback(hostOf(address)) || isPrivate(address)) return;
  let hasWarned = false;
  for (const seed of seeds)
    resolver.resolve(seed, (result) => {
      if (hasWarned || !result.ok || !result.addresses.some(isPrivate)) return;
      hasWarned = true;
      log.warn(
        "this node advertises a public address although a seed is private, so traffic between nodes may cross the public network, unencrypted unless cluster.tls is set; set cluster.bind or cluster.advertise to this host's private address",
        { address, seed },
      );
    });
}
