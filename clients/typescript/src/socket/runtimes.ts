/** Opens a WebSocket with an Authorization header, which the standard interface cannot send. */
import { isLoopback } from '../address.js';
import type { HeaderValues } from '../exchange.js';
import { IS_WORKERD } from '../fetch-http.js';
import { createWebSocket, type Link } from './link.js';
import { openInNode } from './node-link.js';

declare const Deno: {
  readonly version: { readonly deno: string };
  createHttpClient(options: object): { close(): void };
};

type OpenLink = (url: URL, headers: HeaderValues) => Link;

const isAtLeast = (version: string | undefined, minimum: string): boolean =>
  version !== undefined && version.localeCompare(minimum, 'en', { numeric: true }) >= 0;

/** Returns null if this runtime cannot open or authenticate a WebSocket. */
export function findOpener(): OpenLink | null {
  if (typeof WebSocket !== 'function' || IS_WORKERD) return null;
  if ('Bun' in globalThis) return openInBun;
  if ('Deno' in globalThis) return isAtLeast(Deno.version.deno, '2.6') ? openInDeno : null;
  return isAtLeast(globalThis.process?.versions?.node, '26') ? openInNode : null;
}

function openInBun(url: URL, headers: HeaderValues): Link {
  // Unlike its `fetch`, Bun's WebSocket sends no User-Agent, which common firewalls require.
  const options = { headers: { ...headers, 'user-agent': navigator.userAgent } };
  const webSocket = createWebSocket(url, options) as WebSocket & { terminate(): void };
  return { webSocket, blocksExit: true, send: (text) => webSocket.send(text), destroy: () => webSocket.terminate() };
}

function openInDeno(url: URL, headers: HeaderValues): Link {
  // The environment's proxy must not get the credentials for a loopback address. TLS hides them from it.
  const target = { transport: 'tcp', hostname: url.hostname.replace(/^\[|\]$/g, ''), port: Number(url.port || 80) };
  const client = isLoopback(url) && url.protocol === 'http:' ? Deno.createHttpClient({ proxy: target }) : undefined;
  const webSocket = createWebSocket(url, { headers, ...(client && { client }) });
  return { webSocket, blocksExit: true, send: (text) => webSocket.send(text), destroy: () => client?.close() };
}
