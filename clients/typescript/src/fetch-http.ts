/** Sends requests with `fetch`. */
import { type HeaderValues, type HttpResponse, MAX_IDLE_MS, type Post, type Stage } from './exchange.js';

export type Fetch = (url: string, init: RequestInit) => Promise<Response>;

export const IS_WORKERD = 'WebSocketPair' in globalThis;

/** Next.js 14 caches even POST requests. Cloudflare Workers do not, and older versions refuse this option. */
const uncached = (): RequestInit => (IS_WORKERD && !('__nextPatched' in fetch) ? {} : { cache: 'no-store' });

/** Next.js throws such an error from `fetch` to stop prerendering a page, and must receive it unchanged. */
export const isNextSignal = (error: unknown): boolean => {
  const { digest, code, $$typeof } = Object(error) as Record<string, unknown>;
  return typeof digest === 'string' || code === 'NEXT_STATIC_GEN_BAILOUT' || $$typeof === Symbol.for('react.postpone');
};

/**
 * `fetch` does not report whether it has connected. If `mayProbe` allows it, an OPTIONS request therefore opens the
 * connection to a node that has not responded recently, and the call reuses that connection.
 */
export function postWithFetch(url: string, headers: HeaderValues, fetch: Fetch, mayProbe: () => boolean): Post {
  let respondedAt = -Infinity;
  return (path, body, { hasConnectLimit }) => {
    const controller = new AbortController();
    const init: RequestInit = { redirect: 'manual', signal: controller.signal, ...uncached() };
    let stage: Stage = 'connecting';
    async function send(): Promise<HttpResponse> {
      if (hasConnectLimit && Date.now() - respondedAt > MAX_IDLE_MS && mayProbe()) {
        try {
          await (await fetch(url + path, { ...init, method: 'OPTIONS' })).text();
        } catch (error) {
          // Other failures are left to the call itself, because a firewall may reject only this method.
          if (controller.signal.aborted || isNextSignal(error)) throw error;
        }
      }
      stage = 'waiting';
      // The headers are copied, because a wrapper of `fetch` may add its own.
      const response = await fetch(url + path, { ...init, method: 'POST', headers: { ...headers }, body });
      respondedAt = Date.now();
      const retryAfter = response.status === 200 ? null : response.headers.get('retry-after');
      return { status: response.status, retryAfter, text: await response.text() };
    }
    return { response: send(), stage: () => stage, abort: () => controller.abort() };
  };
}
