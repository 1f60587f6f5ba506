/** Calls the API of the node that served this page. */

/**
 * The API's URL, including a proxy's path prefix. A relative URL would inherit any credentials in the page's URL, and fetch
 * rejects URLs with credentials.
 */
export const API_URL = location.origin + location.pathname.replace(/\/[^/]*$/, '');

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

/** Calls a method of the API. Returns the result or throws a RequestError. */
export async function call(method, params = {}, options = {}) {
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
  const response = await request(`/v2/${method}`, { ...post, ...options });
  const body = await response.json().catch(() => null);
  if (body === null)
    throw new RequestError(`The node returned HTTP ${response.status} without a JSON body.`, response.status);
  if (!response.ok)
    throw new RequestError(body.error?.message ?? `The node returned HTTP ${response.status}.`, response.status);
  return body;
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
