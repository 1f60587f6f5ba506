/** The chat's backend. It writes each answer to a stream, and tells the page where to read it. */
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { toDurableStreamResponse } from '@durable-streams/aisdk-transport';
import { convertToModelMessages, streamText } from 'ai';
import { buildSync } from 'esbuild';
import { SignJWT } from 'jose';
import { model } from './model.mjs';

const { PORT = 3003, STREAMS_URL = 'http://127.0.0.1:4437/v1/stream' } = process.env;
const SECRET = new TextEncoder().encode('only-for-this-example-0123456789abcdef');
const LOGIN = { authorization: 'Bearer backend:only-for-this-example' };
const MAX_BODY_BYTES = 1_000_000;
// For the example only. A real backend takes the user from its login session.
const USER = 'ann';

const pathOf = (name) => fileURLToPath(new URL(name, import.meta.url));
const page = readFileSync(pathOf('index.html'));
const [script] = buildSync({
  entryPoints: [pathOf('app.jsx')],
  bundle: true,
  write: false,
  jsx: 'automatic',
}).outputFiles;

/** The messages and the URL of the latest answer. A real backend keeps them in its database. */
const chat = { messages: [], streamUrl: null };

/** The transport cannot add headers to its reads, so the token is part of the URL. */
async function withToken(streamUrl) {
  const token = new SignJWT({ sub: USER }).setProtectedHeader({ alg: 'HS256' }).setIssuedAt().setExpirationTime('1h');
  return `${streamUrl}?token=${await token.sign(SECRET)}`;
}

async function answer({ messages }) {
  const streamUrl = `${STREAMS_URL}/answers/${USER}/${randomUUID()}`;
  const result = streamText({ model, messages: await convertToModelMessages(messages) });
  const source = result.toUIMessageStream({
    originalMessages: messages,
    generateMessageId: randomUUID,
    onFinish: (finished) => Object.assign(chat, { messages: finished.messages }),
  });
  // This returns once the stream exists. The answer is written in the background, even if the page is closed.
  const response = await toDurableStreamResponse({
    source,
    stream: { writeUrl: streamUrl, readUrl: await withToken(streamUrl), headers: LOGIN },
  });
  Object.assign(chat, { messages, streamUrl });
  return response;
}

const routes = {
  'GET /': () => new Response(page, { headers: { 'content-type': 'text/html' } }),
  'GET /app.js': () => new Response(script.text, { headers: { 'content-type': 'text/javascript' } }),
  'GET /api/messages': () => Response.json(chat.messages),
  'POST /api/chat': async (request) =>
    Number(request.headers['content-length']) <= MAX_BODY_BYTES
      ? answer(await json(request))
      : new Response('The conversation is too long.', { status: 413 }),
  'GET /api/resume': async () =>
    chat.streamUrl
      ? Response.json({ streamUrl: await withToken(chat.streamUrl) })
      : new Response(null, { status: 204 }),
};

createServer(async (request, outgoing) => {
  const route = routes[`${request.method} ${request.url}`] ?? (() => new Response(null, { status: 404 }));
  const response = await Promise.resolve(route(request)).catch(({ message }) => new Response(message, { status: 502 }));
  outgoing.writeHead(response.status, Object.fromEntries(response.headers)).end(await response.text());
}).listen(Number(PORT), '127.0.0.1', () => console.log(`Open http://127.0.0.1:${PORT}/`));
