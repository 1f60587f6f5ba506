/** A small JSON HTTP server for the example backends. */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { extname } from 'node:path';

const TYPES = { '.html': 'text/html', '.css': 'text/css', '.js': 'text/javascript', '.svg': 'image/svg+xml' };

process.once('SIGTERM', () => process.exit(0));
process.once('disconnect', () => process.exit(0));

/** An error that a route throws to respond with a status of its choice. */
export class Refusal extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** Returns a route that responds with a file. `name` is relative to the URL `base`. */
export function file(name, base) {
  return () => [200, readFileSync(new URL(name, base)), `${TYPES[extname(name)]}; charset=utf-8`];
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
      if (error instanceof Refusal) status = error.status;
    }
    response
      .writeHead(status, { 'content-type': type ?? 'application/json' })
      .end(type ? result : JSON.stringify(result));
  });
  server.listen(Number(process.env.PORT ?? defaultPort), process.env.BIND ?? '127.0.0.1', () => {
    const { port } = server.address();
    if (process.send) process.send({ kind: 'ready', port });
    else console.log(`backend listening on http://127.0.0.1:${port}`);
  });
}
