/** Shared code for the example backends: a small JSON HTTP server and a lumesh client. */
import { createServer } from 'node:http';
import { Lumesh } from 'lumesh-client';

export const TOKEN_SECRET = 'only-for-this-example-0123456789abcdef';

const DEFAULT_URL = 'http://127.0.0.1:6789';

/** The client. It is replaced when run.mjs reports the node's address. */
export let lumesh = new Lumesh({ url: DEFAULT_URL });
/** The host and port of the node's first client listener. */
export let clientAddress = '127.0.0.1:6790';
const ready = [];

process.on('message', (report) => {
  if (report.kind !== 'lumesh') return;
  lumesh = new Lumesh({ url: report.url });
  clientAddress = report.clients ?? clientAddress;
  for (const callback of ready.splice(0)) callback(report.url);
});
process.once('SIGTERM', () => process.exit(0));
process.once('disconnect', () => process.exit(0));

/**
 * Calls `fn` with the API address when the node is ready, or immediately if the backend was started without run.mjs.
 */
export function whenLumeshIsUp(fn) {
  if (process.send) ready.push(fn);
  else fn(DEFAULT_URL);
}

/**
 * Serves `routes`, which maps a key such as "POST /login" to `(body, url) => [status, responseBody, contentType]`.
 * Without a content type, the response is encoded as JSON.
 */
export function serve(defaultPort, routes) {
  const server = createServer(async (request, response) => {
    const url = new URL(request.url, 'http://localhost');
    let [status, result, type] = [404, { error: 'not found' }];
    try {
      const chunks = [];
      for await (const chunk of request) chunks.push(chunk);
      const body = chunks.length > 0 ? JSON.parse(Buffer.concat(chunks).toString()) : {};
      const route = routes[`${request.method} ${url.pathname}`];
      if (route) [status, result, type] = await route(body, url);
    } catch (error) {
      [status, result] = [error instanceof SyntaxError ? 400 : 502, { error: error.message }];
    }
    response
      .writeHead(status, { 'content-type': type ?? 'application/json' })
      .end(type ? result : JSON.stringify(result));
  });
  server.listen(Number(process.env.PORT ?? defaultPort), '127.0.0.1', () => {
    const { port } = server.address();
    if (process.send) process.send({ kind: 'ready', port });
    else console.log(`backend listening on http://127.0.0.1:${port}`);
  });
}
