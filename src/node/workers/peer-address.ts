/** Derives the address of each worker after the first from `cluster.advertise`, which names the port of the first. */
import type { Config } from '../../config/schema.js';
import { isLoopback } from '../../config/validation/cross-validation.js';
import type { Log, Resolver } from '../../core/ports.js';
import { ownAddresses } from '../../net/listen.js';
import { advertised, hostOf, reachable } from '../settings/advertise.js';

/** Returns the value of `cluster.advertise` for the worker that listens on `port`. */
export async function workerAdvertise(
  cluster: Pick<Config['cluster'], 'advertise' | 'bind' | 'workerPort'>,
  port: number,
  names: Resolver,
  log: Pick<Log, 'warn'>,
): Promise<string> {
  if (cluster.advertise === '') return '';
  const address = advertised(cluster, port).replace(/\d+$/, String(port));
  // NAT or a proxy can forward a fixed port, but not one that the system has chosen.
  if (cluster.workerPort !== undefined || (await listensAt(address, cluster.bind, names))) return address;
  log.warn(
    `this worker process advertises ${reachable(cluster.bind)}:${port}, because it does not listen on ${hostOf(address)} (cluster.advertise); if other machines can reach it only through that host, set cluster.workerPort and forward those ports`,
  );
  return '';
}

function listensAt(address: string, bind: string, names: Resolver): Promise<boolean> {
  const isWildcard = bind === '0.0.0.0' || bind === '::';
  const isBound = (host: string): boolean =>
    isWildcard ? isLoopback(host) || ownAddresses().some((own) => own.address === host) : host === bind;
  if (isBound(hostOf(address))) return Promise.resolve(true);
  return new Promise((resolve) =>
    names.resolve(address, (result) => resolve(result.ok && result.addresses.map(hostOf).some(isBound))),
  );
}
