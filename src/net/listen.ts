/**
 * Opens TCP listening ports with uWebSockets.js or node:net, explains why a port could not be opened, and lists the
 * host's addresses.
 */

import type { TemplatedApp, us_listen_socket } from 'uWebSockets.js';
import { once } from 'node:events';
import { type AddressInfo, createServer, type ListenOptions, type Server } from 'node:net';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { BusyError, MeshError } from '../errors.js';
import { endpointText } from './address.js';

/** The overload of `listen` with both a host and options, which the library's types omit. */
type Listen = (host: string, port: number, options: number, done: (socket: us_listen_socket | false) => void) => void;
const SHARED = 0;
const EXCLUSIVE = 1;

/**
 * TCP keep-alive delay for connections that can be idle for long. Some firewalls and NAT devices silently drop a
 * connection after one idle minute. Probing earlier keeps it open and detects a dead remote end.
 */
export const KEEP_ALIVE_MS = 30_000;

/** With the default of 511, one backend's burst of connections makes those of others wait for a SYN retransmission. */
export const BACKLOG = 4096;

/** Number of attempts for port 0. Another process can take a free port before this one binds it. */
const MAX_ATTEMPTS = 10;

/**
 * Returns the host to pass to `listen`. Without a host, node:net and uWebSockets.js listen on `::`, and fall back to
 * 0.0.0.0 if the kernel has no IPv6. A configuration with `::` therefore works on every host.
 */
export const listenHost = (bind: string): string | undefined => (bind === '::' ? undefined : bind);

/**
 * Returns the address options for node:net. The workers of node:cluster share a fixed port, but each needs its own
 * socket for port 0, or they would all receive the same port.
 */
export function listenAddress(bind: string, port: number): ListenOptions {
  return { host: listenHost(bind), port, exclusive: port === 0 };
}

/**
 * Listens on the port, and returns null on failure. With `share`, other processes of the same user can listen on it
 * too.
 */
export function listenOn(app: TemplatedApp, bind: string, port: number, share: boolean): us_listen_socket | null {
  let opened: us_listen_socket | null = null;
  // The callback is synchronous.
  const done = (socket: us_listen_socket | false): void => {
    opened = socket || null;
  };
  const host = listenHost(bind);
  const options = share ? SHARED : EXCLUSIVE;
  if (host === undefined) app.listen(port, options, done);
  else (app.listen as unknown as Listen).call(app, host, port, options, done);
  return opened;
}

/**
 * Opens a port, or any free port for 0, and returns its number. Throws a MeshError with the cause on failure.
 * uWebSockets.js always receives an explicit number, because a port that it picks itself cannot be shared or reopened
 * later.
 */
export async function openPort(bind: string, port: number, open: (port: number) => boolean): Promise<number> {
  for (let tries = port === 0 ? MAX_ATTEMPTS : 1; ; tries--) {
    const number = port === 0 ? await freePort(bind) : port;
    if (open(number)) return number;
    if (tries === 1) throw await portError(bind, number);
  }
}

/**
 * Makes a node:net server listen on a port, or any free port for 0, and returns its number. Throws a MeshError with the
 * cause on failure.
 */
export async function openServer(
  server: Server,
  bind: string,
  port: number,
  options: ListenOptions = {},
): Promise<number> {
  try {
    server.listen({ backlog: BACKLOG, ...options, ...listenAddress(bind, port) });
    await once(server, 'listening');
  } catch (error) {
    throw await portError(bind, port, (error as NodeJS.ErrnoException).code);
  }
  return (server.address() as AddressInfo).port;
}

/** Returns a port that is currently free. Another process can still take it. */
async function freePort(bind: string): Promise<number> {
  const probe = await probePort(bind, 0);
  if (typeof probe === 'string') throw await portError(bind, 0, probe);
  return probe;
}

/**
 * Builds the error for a port that could not be opened. uWebSockets.js does not report the cause, so without `code` the
 * port is probed to find it.
 */
export async function portError(bind: string, port: number, code?: string): Promise<MeshError> {
  const reason = code ?? (await probePort(bind, port));
  const prefix = `cannot listen on ${endpointText({ ip: bind, port })}`;
  if (reason === 'EADDRINUSE') return new PortInUseError('invalid_argument', `${prefix}: address already in use`);
  if (reason === 'EACCES')
    return new MeshError(
      'invalid_argument',
      `${prefix}: permission denied; use a port above 1023 or grant CAP_NET_BIND_SERVICE`,
    );
  if (reason === 'EADDRNOTAVAIL' || reason === 'ENOTFOUND' || reason === 'EAI_AGAIN') {
    return new BusyError('invalid_argument', `${prefix}: this machine has no address ${bind}`);
  }
  return new MeshError('invalid_argument', `${prefix}${typeof reason === 'string' ? `: ${reason}` : ''}`);
}

/** The error for a port that another socket already uses. */
export class PortInUseError extends BusyError {}

/** Prefixes a listener's error with the name of its port setting. A `BusyError` keeps its type. */
export function settingError(setting: string, error: Error): MeshError {
  const Type = error instanceof BusyError ? (error.constructor as typeof BusyError) : MeshError;
  return new Type('invalid_argument', `${setting}: ${error.message}`);
}

export async function isPortInUse(bind: string, port: number): Promise<boolean> {
  return (await probePort(bind, port)) === 'EADDRINUSE';
}

/** Opens and closes a port. Returns its number, or the system error code on failure. */
function probePort(bind: string, port: number): Promise<number | string> {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    probe.listen({ host: listenHost(bind), port, exclusive: true }, () => {
      const opened = (probe.address() as AddressInfo).port;
      probe.close(() => resolve(opened));
    });
  });
}

/**
 * Returns the host's addresses, or an empty list if the process cannot query them, as under systemd's
 * RestrictAddressFamilies without AF_NETLINK.
 */
export function ownAddresses(list = networkInterfaces): NetworkInterfaceInfo[] {
  try {
    return Object.values(list()).flatMap((addresses) => addresses ?? []);
  } catch {
    return [];
  }
}
