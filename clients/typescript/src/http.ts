/** Chooses between `node:http` and `fetch`. */
import { isLoopback } from './address.js';
import type { HeaderValues, Post } from './exchange.js';
import { type Fetch, postWithFetch } from './fetch-http.js';
import { postWithNode } from './node-http.js';

export type { Fetch };

/**
 * An application that replaces the global `fetch`, for example with a mock, expects it to be used. The source of Node.js's
 * own function names undici; if that changes, the client only becomes slower.
 */
const BUILT_IN_FETCH = 'Deno' in globalThis || /undici/i.test(String(globalThis.fetch)) ? globalThis.fetch : undefined;
/** The `fetch` of Node.js sends these headers, and common firewalls refuse a request without them. */
const FETCH_HEADERS = { 'user-agent': 'node', accept: '*/*' };

/** Returns the function that sends requests to one node. It hides the credentials from code that logs the client. */
export function createPost(url: string, headers: HeaderValues, customFetch: Fetch | undefined): Post {
  if (customFetch) return postWithFetch(url, headers, customFetch, () => false);
  // Every runtime can use the environment's proxy, which must not get the credentials for a loopback address.
  const isDirect = isLoopback(new URL(url));
  if ('Bun' in globalThis) {
    const fetchInBun: Fetch = (address, init) => fetch(address, { ...init, ...(isDirect && { proxy: false }) });
    return postWithFetch(url, headers, fetchInBun, isPlatformFetch);
  }
  // Deno's `fetch` has no option that disables the proxy. Its `node:https` needs further permissions, and TLS hides
  // the credentials from a proxy.
  const prefersNodeHttp = 'Deno' in globalThis ? isDirect && url.startsWith('http:') : globalThis.process?.versions?.uv;
  // Unlike an import, `getBuiltinModule` does not disturb bundlers for other runtimes. A polyfill of `process` may lack it.
  const hasNodeHttp = prefersNodeHttp && typeof globalThis.process?.getBuiltinModule === 'function';
  const withFetch = postWithFetch(url, headers, fetchOnce, isPlatformFetch);
  if (!hasNodeHttp) return withFetch;
  const withNode = postWithNode(new URL(url), { ...FETCH_HEADERS, ...headers }, isDirect);
  return (...request) => (globalThis.fetch === BUILT_IN_FETCH ? withNode : withFetch)(...request);
}

/**
 * Deno's `fetch` resends a request whose connection was lost, although the node may have executed it. It cannot resend
 * a Blob, which it streams. A replacement for `fetch` still gets text, because a mock usually parses the body.
 */
function fetchOnce(url: string, init: RequestInit): Promise<Response> {
  const resends = 'Deno' in globalThis && globalThis.fetch === BUILT_IN_FETCH;
  return fetch(url, resends && init.body ? { ...init, body: new Blob([init.body as string]) } : init);
}

/** Returns true if `fetch` comes from the runtime or from Next.js. A mock would not expect additional requests. */
function isPlatformFetch(): boolean {
  if ('mock' in fetch) return false;
  const isNative = /^function fetch\(\) {\s*\[native code]/.test(String(fetch));
  return isNative || fetch === BUILT_IN_FETCH || '__nextPatched' in fetch;
}
