/** Shared code for the example backends: a small JSON HTTP server, token signing and a client for lumesh's HTTP API. */
import { createHmac } from 'node:crypto';
import { createServer } from 'node:http';

const TOKEN_SECRET = 'only-for-this-example-0123456789abcdef';

/** The API address. run.mjs replaces this default when the node is ready. */
let lumesh = 'http://127.0.0.1:6789';
const ready = [];

process.on('message', (report) => {
  if (report.kind !== 'lumesh') return;
  lumesh = report.url;
  for (const callback of ready.splice(0)) callback(lumesh);
});
process.once('SIGTERM', () => process.exit(0));
process.once('disconnect', () => process.exit(0));

/**
 * Calls `fn` with the API address when the node is ready, or immediately if the backend was started without run.mjs.
 */
export function whenLumeshIsUp(fn) {
  if (process.send) ready.push(fn);
  else fn(lumesh);
}

/** Returns a JSON Web Token that is valid for an hour. */
export function signToken(claims) {
  const part = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');
  const iat = Math.floor(Date.now() / 1000);
  const text = `${part({ alg: 'HS256', typ: 'JWT' })}.${part({ ...claims, iat, exp: iat + 3600 })}`;
  return `${text}.${createHmac('sha256', TOKEN_SECRET).update(text).digest('base64url')}`;
}

/** Publishes a message and returns the result, which includes `delivered` and `failed`. */
export async function publish(channel, message) {
  const response = await fetch(`${lumesh}/v1/publish`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ channel, data: message }),
  });
  if (!response.ok) throw new Error(`publish failed with status ${response.status}: ${await response.text()}`);
  return response.json();
}

/** Sends a GET request to the API and returns the result. */
export async function get(path) {
  const { E, r } = await (await fetch(`${lumesh}${path}`)).json();
  if (E) throw new Error(`GET ${path} failed: ${E.m}`);
  return r;
}

/** Serves `routes`, which maps a key such as "POST /login" to `(body, url) => [status, responseBody]`. */
export function serve(defaultPort, routes) {
  const server = createServer(async (request, response) => {
    const url = new URL(request.url, 'http://localhost');
    let [status, result] = [404, { error: 'not found' }];
    try {
      const chunks = [];
      for await (const chunk of request) chunks.push(chunk);
      const body = chunks.length > 0 ? JSON.parse(Buffer.concat(chunks).toString()) : {};
      const route = routes[`${request.method} ${url.pathname}`];
      if (route) [status, result] = await route(body, url);
    } catch (error) {
      [status, result] = [error instanceof SyntaxError ? 400 : 502, { error: error.message }];
    }
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(result));
  });
  server.listen(Number(process.env.PORT ?? defaultPort), '127.0.0.1', () => {
    const { port } = server.address();
    if (process.send) process.send({ kind: 'ready', port });
    else console.log(`backend listening on http://127.0.0.1:${port}`);
  });
}
