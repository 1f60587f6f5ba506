/** Calls the API of the node that served this page. */

/**
 * The API's URL, including a proxy's path prefix. A relative URL would inherit any credentials in the page's URL, and fetch
 * rejects URLs with credentials.
 */
const API_URL = location.origin + location.pathname.replace(/\/[^/]*$/, '');

/** The node sends a heartbeat every five seconds. */
const MAX_SILENCE_MS = 15_000;

/** A failed API call. `status` is 0 if the node did not respond. */
export class RequestError extends Error {
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

async function request(path, options) {
  try {
    return await fetch(API_URL + path, { cache: 'no-store', signal: AbortSignal.timeout(10_000), ...options });
  } catch {
    throw new RequestError('The node is not responding.', 0);
  }
}

const post = (params) => ({
  method: 'POST',
  headers: { 'content-type': 'application/json' },
  body: JSON.stringify(params),
});

/** Calls a method of the API. Returns the result or throws a RequestError. */
export async function call(method, params = {}, options = {}) {
  const response = await request(`/v2/${method}`, { ...post(params), ...options });
  const body = await response.json().catch(() => null);
  if (body === null)
    throw new RequestError(`The node returned HTTP ${response.status} without a JSON body.`, response.status);
  if (!response.ok)
    throw new RequestError(body.error?.message ?? `The node returned HTTP ${response.status}.`, response.status);
  return body;
}

/**
 * Calls `subscribe` or `subscribePatterns`, and yields the JSON-RPC response and the events until the stream ends, breaks,
 * becomes silent or is aborted with `controller`. Throws a RequestError if the stream does not start.
 */
export async function* subscribe(method, params, controller) {
  const abortLater = () => setTimeout(() => controller.abort(), MAX_SILENCE_MS);
  let timer = abortLater();
  try {
    const response = await request(`/console/${method}`, { ...post(params), signal: controller.signal });
    if (!response.ok) {
      const body = await response.json().catch(() => null);
      throw new RequestError(body?.E?.m ?? `The node returned HTTP ${response.status}.`, response.status);
    }
    const reader = response.body.getReader();
    const decoder = new TextDecoder();
    for (let rest = ''; ; ) {
      const chunk = await reader.read().catch(() => null);
      if (chunk === null || chunk.done) return;
      clearTimeout(timer);
      timer = abortLater();
      const lines = (rest + decoder.decode(chunk.value, { stream: true })).split('\n');
      rest = lines.pop();
      for (const line of lines) if (line.startsWith('data:')) yield JSON.parse(line.slice('data:'.length));
    }
  } finally {
    clearTimeout(timer);
    controller.abort();
  }
}

/** Returns the items of all pages of a list. `field` is the name of the list in the method's result. */
export async function listAll(method, field, params = {}) {
  const items = [];
  for (let cursor = ''; cursor !== null; ) {
    const page = await call(method, { ...params, cursor, limit: 1000 });
    items.push(...page[field]);
    cursor = page.nextCursor;
  }
  return items;
}

/** Fetches a static JSON file. */
export async function fetchJson(path) {
  const response = await request(path, {});
  if (!response.ok) throw new RequestError(`The node returned HTTP ${response.status}.`, response.status);
  return response.json();
}
