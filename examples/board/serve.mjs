/** Serves the board's page. The board needs no backend, because the browsers write to the maps themselves. */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';

const { PORT = 3000, LUMESH_SERVERS_0_PORT = 6790 } = process.env;
const pathOf = (name) => fileURLToPath(new URL(name, import.meta.url));

const define = { 'globalThis.FIRST_PORT': String(Number(LUMESH_SERVERS_0_PORT)) };
const [script] = buildSync({ entryPoints: [pathOf('app.js')], bundle: true, write: false, define }).outputFiles;
const files = new Map([
  ['/', { type: 'text/html', body: readFileSync(pathOf('index.html')) }],
  ['/app.js', { type: 'text/javascript', body: script.text }],
]);

createServer((request, response) => {
  const file = files.get(request.url.split('?')[0]);
  if (file === undefined) response.writeHead(404).end();
  else response.writeHead(200, { 'content-type': `${file.type}; charset=utf-8` }).end(file.body);
}).listen(Number(PORT), '127.0.0.1', () =>
  console.log(`Open http://127.0.0.1:${PORT}/?name=Ann&node=1 and http://127.0.0.1:${PORT}/?name=Bob&node=2`),
);
