/** Sends one POST request. Node.js uses `node:http`, which needs much less CPU time than its `fetch`. */

export type Fetch = (url: string, init: RequestInit) => Promise<Response>;

export interface HttpResponse {
  readonly status: number;
  readonly retryAfter: string | null | undefined;
  readonly text: string;
}

export interface Exchange {
  readonly response: Promise<HttpResponse>;
  /** Ends the request and rejects `response`. This is cheaper than an `AbortSignal` for each request. */
  abort(): void;
}

export type Post = (path: string, body: string) => Exchange;
type HeaderValues = Readonly<Record<string, string>>;

const LOOPBACK = /^(127(\.\d+){3}|0\.0\.0\.0|\[::1?\]|(.+\.)?localhost\.?)$/;
/**
 * An application that replaces the global `fetch`, for example with a mock, expects it to be used. The source of Node.js's
 * own function names undici; if that changes, the client only becomes slower.
 */
const BUILT_IN_FETCH = 'Deno' in globalThis || /undici/i.test(String(globalThis.fetch)) ? globalThis.fetch : undefined;
/** The `fetch` of Node.js sends these headers, and common firewalls refuse a request without them. */
const FETCH_HEADERS = { 'user-agent': 'node', accept: '*/*' };
const DIRECT_AGENT_OPTIONS = { keepAlive: true, timeout: 4000, proxyEnv: {} };
/** The agents for loopback addresses, by protocol. All clients share them, because a client is never closed. */
const directAgents: Record<string, import('node:http').Agent> = {};

/** Returns the function that sends requests to one node. It hides the credentials from code that logs the client. */
export function createPost(url: string, headers: HeaderValues, customFetch: Fetch | undefined): Post {
  if (customFetch) return postWithFetch(url, headers, customFetch);
  // Every runtime can use the environment's proxy, which must not get the credentials for a loopback address.
  const isDirect = LOOPBACK.test(new URL(url).hostname);
  if ('Bun' in globalThis)
    return postWithFetch(url, headers, (address, init) =>
      fetch(address, { ...init, ...(isDirect && { proxy: false }) }),
    );
  // Deno's `fetch` has no option that disables the proxy. Its `node:https` needs further permissions, and TLS hides
  // the credentials from a proxy.
  const prefersNodeHttp = 'Deno' in globalThis ? isDirect && url.startsWith('http:') : globalThis.process?.versions?.uv;
  // Unlike an import, `getBuiltinModule` does not disturb bundlers for other runtimes. Node.js has it from 20.16.
  const hasNodeHttp = prefersNodeHttp && typeof globalThis.process?.getBuiltinModule === 'function';
  const withFetch = postWithFetch(url, headers, fetchOnce);
  if (!hasNodeHttp) return withFetch;
  const withNode = postWithNode(new URL(url), { ...FETCH_HEADERS, ...headers }, isDirect);
  return (path, body) => (globalThis.fetch === BUILT_IN_FETCH ? withNode : withFetch)(path, body);
}

/**
 * Deno's `fetch` resends a request whose connection was lost, although the node may have executed it. It cannot resend
 * a Blob, which it streams. A replacement for `fetch` still gets text, because a mock usually parses the body.
 */
function fetchOnce(url: string, init: RequestInit): Promise<Response> {
  const resends = 'Deno' in globalThis && globalThis.fetch === BUILT_IN_FETCH;
  return fetch(url, resends ? { ...init, body: new Blob([init.body as string]) } : init);
}

function postWithFetch(url: string, headers: HeaderValues, fetch: Fetch): Post {
  async function send(path: string, body: string, signal: AbortSignal): Promise<HttpResponse> {
    const init: RequestInit = { method: 'POST', headers, body, redirect: 'manual', signal };
    const response = await fetch(url + path, init);
    const retryAfter = response.status === 200 ? null : response.headers.get('retry-after');
    return { status: response.status, retryAfter, text: await response.text() };
  }
  return (path, body) => {
    const controller = new AbortController();
    return { response: send(path, body, controller.signal), abort: () => controller.abort() };
  };
}

function postWithNode(url: URL, headers: HeaderValues, isDirect: boolean): Post {
  const { protocol, port } = url;
  const http = protocol === 'https:' ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http');
  const hostname = url.hostname.replace(/^\[|\]$/g, '');
  const prefix = url.pathname.replace(/\/$/, '');
  directAgents[protocol] ??= new http.Agent(DIRECT_AGENT_OPTIONS);
  const agent = isDirect ? directAgents[protocol] : undefined;
  return (path, body) => {
    const request = http.request({ method: 'POST', hostname, port, path: prefix + path, headers, agent });
    const response = new Promise<HttpResponse>((resolve, reject) => {
      request.on('error', reject).on('response', (incoming) => {
        const status = incoming.statusCode ?? 0;
        const retryAfter = status === 200 ? null : incoming.headers['retry-after'];
        let text = '';
        incoming.setEncoding('utf8').on('error', reject);
        incoming.on('data', (chunk) => (text += chunk)).on('end', () => resolve({ status, retryAfter, text }));
      });
    });
    // Deno resends a request whose reused connection has closed, which would hide an attempt that may have been executed.
    if ('Deno' in globalThis)
      request.once('socket', () => request.once('socket', () => request.destroy(new Error('socket hang up'))));
    request.end(body);
    return { response, abort: () => request.destroy(new Error('the request was aborted')) };
  };
}
