/** Calls the API of the node that served this page. */

/** A failed API call. `status` is 0 if the node did not respond. */
export class RequestError extends Error {
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

async function request(path, options) {
  try {
    // Use an absolute URL. A relative one would inherit any credentials in the page's URL, and fetch rejects URLs with
    // credentials.
    return await fetch(location.origin + path, { cache: 'no-store', signal: AbortSignal.timeout(10_000), ...options });
  } catch {
    throw new RequestError('The node is not responding.', 0);
  }
}

/** Sends a GET request, or a POST request if there is a body. Returns the result or throws a RequestError. */
export async function call(path, body, options = {}) {
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const response = await request(path, { ...(body === undefined ? {} : post), ...options });
  const envelope = await response.json().catch(() => null);
  if (envelope === null)
    throw new RequestError(`The node returned HTTP ${response.status} without a JSON body.`, response.status);
  if (envelope.E !== null) throw new RequestError(envelope.E.m, response.status);
  return envelope.r;
}

/** Appends a query string to a path, omitting empty parameters. */
export function withQuery(path, parameters) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== '' && value !== null));
  return `${path}?${query}`;
}

/** Fetches a static JSON file, which has no API envelope. */
export async function fetchJson(path) {
  const response = await request(path, {});
  if (!response.ok) throw new RequestError(`The node returned HTTP ${response.status}.`, response.status);
  return response.json();
}
