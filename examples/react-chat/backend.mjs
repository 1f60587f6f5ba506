/** The chat's backend. It serves the page, signs users in and out, issues their tokens and publishes their messages. */
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';
import { Lumesh, signToken } from 'lumesh-client';
import { forwardUpgrades } from './load-balancer.mjs';

const { PORT = 3000, TOKEN_SECONDS = 300, LUMESH_API_PORT = 6789, LUMESH_SERVERS_0_PORT = 6790 } = process.env;
const SECRET = 'only-for-this-example-0123456789abcdef';
const MAX_BODY_BYTES = 4096;

/** Returns a port of each of the three nodes of `lumesh demo`. */
const portsFrom = (first) => [0, 10, 20].map((step) => Number(first) + step);
const pathOf = (name) => fileURLToPath(new URL(name, import.meta.url));

const page = readFileSync(pathOf('index.html'));
const [script] = buildSync({ entryPoints: [pathOf('src/app.tsx')], bundle: true, write: false }).outputFiles;

/** The user ID of each session cookie. */
const sessions = new Map();

/** If a node fails, the client repeats the call on the next one. */
const lumesh = new Lumesh({ url: portsFrom(LUMESH_API_PORT).map((port) => `http://127.0.0.1:${port}`) });

const publicRoutes = {
  'GET /': () => ({ headers: { 'content-type': 'text/html' }, body: page }),
  'GET /app.js': () => ({ headers: { 'content-type': 'text/javascript' }, body: script.text }),
  // For the example only. A real backend checks a password here.
  'POST /sign-in'({ form }) {
    const session = randomUUID();
    sessions.set(session, form.get('user'));
    return { status: 303, headers: { location: '/', 'set-cookie': `session=${session}; HttpOnly; SameSite=Strict` } };
  },
};

const userRoutes = {
  async 'GET /token'({ user }) {
    return { body: await signToken({ secret: SECRET, user, ttlSeconds: Number(TOKEN_SECONDS) }) };
  },
  async 'POST /messages'({ user, form }) {
    // The sender comes from the session.
    await lumesh.publish('chat:lobby', { user, text: form.get('text') });
    return { status: 204 };
  },
  async 'POST /sign-out'({ user, session }) {
    // The session ends first, or the browser could get a new token after the revocation.
    sessions.delete(session);
    await lumesh.call('tokens.revoke', { user });
    return { status: 204 };
  },
};

async function handle(request) {
  const name = `${request.method} ${request.url.split('?')[0]}`;
  const session = /(?:^|; )session=([\w-]+)/.exec(request.headers.cookie ?? '')?.[1];
  const user = sessions.get(session);
  const route = publicRoutes[name] ?? userRoutes[name];
  if (!route) return { status: 404 };
  if (name in userRoutes && !user) return { status: 401 };
  if (request.method === 'GET') return route({ user });
  if (!(Number(request.headers['content-length']) <= MAX_BODY_BYTES)) return { status: 413 };
  return route({ user, session, form: new URLSearchParams(await text(request)) });
}

const server = createServer(async (request, response) => {
  const {
    status = 200,
    headers,
    body,
  } = await handle(request).catch((error) => ({ status: 502, body: error.message }));
  response.writeHead(status, { 'cache-control': 'no-store', ...headers }).end(body);
});
forwardUpgrades(server, portsFrom(LUMESH_SERVERS_0_PORT));
server.listen(Number(PORT), '127.0.0.1', () => console.log(`Open http://127.0.0.1:${PORT}/`));
