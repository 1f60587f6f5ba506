/** Turns an HTTP response into a result or an error. The response may come from a proxy instead of a node. */
import { type ErrorDetails, LumeshError } from './error.js';
import type { HttpResponse } from './exchange.js';

const URL_HINT = 'check that url is the API port of lumesh 0.6 or later';

export function parseResponse(url: string, response: HttpResponse): unknown {
  let body: { error?: ErrorDetails } | null = null;
  try {
    body = response.json ?? JSON.parse(response.text);
  } catch {
    // The response is reported below.
  }
  if (response.status === 200 && typeof body === 'object' && body !== null) return body;
  const error = body?.error;
  const isFromNode = typeof error?.code === 'string' && typeof error.retry === 'boolean';
  throw new LumeshError(isFromNode ? error : foreignError(url, response));
}

/** Explains a response that does not come from version 2 of the API. */
function foreignError(url: string, { status, retryAfter, text }: HttpResponse): ErrorDetails {
  const responded = `${url} responded with status ${status}`;
  if (status === 413)
    return { code: 'too_large', message: `a proxy at ${responded}; raise its request size limit`, retry: false };
  if ([401, 403, 407].includes(status))
    return { code: 'invalid_response', message: `a proxy at ${responded}; check its access rules`, retry: false };
  // Traefik responds with 404 while a container restarts. A node's own 404 has an error of version 1.
  const hasNoRoute = status === 404 && !text.includes('"E":');
  if (hasNoRoute || status === 408 || status === 429 || status >= 500) {
    const hint = hasNoRoute ? `a proxy has no route to a node, or else ${URL_HINT}` : 'a proxy has no available node';
    const retryAfterSeconds = parseRetryAfter(retryAfter ?? '');
    return { code: 'unreachable', message: `${responded}; ${hint}`, retry: true, retryAfterSeconds };
  }
  const message = `${url} sent an unexpected response with status ${status}; ${URL_HINT}`;
  return { code: 'invalid_response', message, retry: false };
}

/** The header holds a number of seconds or a date. */
function parseRetryAfter(header: string): number | undefined {
  const seconds = /^\d+$/.test(header) ? Number(header) : (Date.parse(header) - Date.now()) / 1000;
  return Number.isNaN(seconds) ? undefined : Math.max(seconds, 0);
}
