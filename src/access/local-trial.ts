/**
 * Limits a listener without access rules to the programs and web pages of this machine. A loopback address does not prove
 * that, because browsers connect on behalf of other sites, and proxies connect on behalf of other machines.
 */
import { isIP } from 'node:net';
import { isLoopback } from '../config/validation/cross-validation.js';
import type { HandshakeRequest } from '../core/clients/connection.js';
import { parseEndpoint } from '../net/address.js';

export type TrialRequest = Pick<HandshakeRequest, 'remoteAddress' | 'host' | 'headers'>;

export const TRIAL_REMEDY =
  'to serve other devices and sites, set clients.subscribe to the channels that they may read';

const refusal = (client: string): string => `This local trial refuses ${client}; ${TRIAL_REMEDY}.`;

const FORWARDING_HEADER = /^(forwarded|via|x-forwarded-.*|x-real-ip|cf-connecting-ip)$/;

/** Returns the host of a Host or Origin header, without a port or brackets. */
const hostOf = (text: string): string =>
  /^(?:[a-z][\w+.-]*:\/\/)?(?:\[([^\]]*)\]|([^/:]*))/i.exec(text)!.slice(1).join('').toLowerCase();

/** The address at which the Android emulator reaches its host's loopback interface. */
const EMULATOR_HOST = '10.0.2.2';
/** Servers print these addresses, and connecting to them reaches this machine. */
const LOOPBACK_ALIASES = ['0.0.0.0', '::'];

const isLocalHost = (host: string): boolean =>
  isLoopback(host) || host.endsWith('.localhost') || LOOPBACK_ALIASES.includes(host);

/** Returns true if the origin belongs to a page or app on this machine. Any site can send `null` from a sandboxed frame. */
export const isLocalOrigin = (origin: string): boolean => origin === 'file://' || isLocalHost(hostOf(origin));

/**
 * Returns the reason to refuse a client, or null. `isInsecure` admits any peer, because the host's programs reach a container
 * from its gateway's address, and other containers reach it by its service name.
 */
export function trialRefusal({ remoteAddress, host, headers }: TrialRequest, isInsecure: boolean): string | null {
  if (!isInsecure && !isLoopback(parseEndpoint(remoteAddress)?.ip ?? ''))
    return refusal('clients that do not connect to localhost');
  if (headers.some(([name]) => FORWARDING_HEADER.test(name))) return refusal('forwarded requests');
  // Another site can make its own name resolve to this machine (DNS rebinding), and its requests then have no Origin.
  const name = hostOf(host);
  const isContainerName = isInsecure && (isIP(name) !== 0 || !name.includes('.') || name === 'host.docker.internal');
  if (!isLocalHost(name) && !isContainerName && name !== '' && name !== EMULATOR_HOST)
    return refusal('host names other than localhost');
  // Some native clients send the server's own URL as their origin.
  const isOwn = (origin: string): boolean => isLocalOrigin(origin) || (name !== '' && hostOf(origin) === name);
  if (headers.some(([header, value]) => header === 'origin' && !isOwn(value)))
    return refusal('the pages of other sites and the origin null');
  return null;
}

/** A browser writes a request's head at once, so only a much longer head can be incomplete in the first read. */
const MAX_PARTIAL_HEAD_BYTES = 1024;

/**
 * Like `trialRefusal`, for the first bytes of a TCP connection. A page can send an HTTP request to any port, and the script
 * may accept a WebSocket upgrade or take the request's body for commands.
 */
export function firstBytesRefusal(remoteAddress: string, bytes: Uint8Array, isInsecure: boolean): string | null {
  const text = Buffer.from(bytes).toString('latin1');
  if (!/^(GET|HEAD|POST|OPTIONS) \//.test(text)) return null;
  const [head, body] = text.split('\r\n\r\n', 2);
  if (body === undefined) return text.length > MAX_PARTIAL_HEAD_BYTES ? refusal('incomplete HTTP requests') : null;
  const headers = [...head.matchAll(/\r\n([\w-]+): *(.*)/g)].map(([, name, value]): [string, string] => [
    name.toLowerCase(),
    value,
  ]);
  return trialRefusal(
    { remoteAddress, host: headers.find(([name]) => name === 'host')?.[1] ?? '', headers },
    isInsecure,
  );
}
