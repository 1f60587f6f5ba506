/** The chat's backend. It writes each answer to a stream, and tells the page where to read it. */
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { convertToModelMessages, streamText } from 'ai';
import { buildSync } from 'esbuild';
import { SignJWT } from 'jose';
import { model } from './model.mjs';
import { AnswerWriter } from './writer.mjs';

const { PORT = 3003, STREAMS_URL = 'http://127.0.0.1:4437/v1/stream', TOKEN_SECONDS = 300 } = process.env;
/** Several nodes can be given, separated by commas. Behind a load balancer, one URL is enough. */
const NODES = STREAMS_URL.split(',');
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

/** The messages and the ID of the latest answer. A real backend keeps them in its database. */
const chat = { messages: [], answerId: null };
let turn = 0;

const urlsOf = (id) => NODES.map((node) => `${node}/answers/${USER}/${encodeURIComponent(id)}`);

/** Tells the page where to read an answer. Each call has a new token, and names the next node. */
async function locate(id) {
  const token = new SignJWT({ sub: USER }).setProtectedHeader({ alg: 'HS256' }).setIssuedAt();
  const signed = await token.setExpirationTime(`${TOKEN_SECONDS}s`).sign(SECRET);
  return Response.json({ id, url: `${urlsOf(id)[turn++ % NODES.length]}?token=${signed}` });
}

async function answer(question) {
  const id = randomUUID();
  const messages = [...chat.messages, { ...question, role: 'user' }];
  const prompt = await convertToModelMessages(messages);
  const writer = new AnswerWriter(urlsOf(id), LOGIN);
  await writer.create();
  Object.assign(chat, { messages, answerId: id });
  const chunks = streamText({ model, messages: prompt }).toUIMessageStream({
    originalMessages: messages,
    generateMessageId: () => id,
    onFinish: (finished) => Object.assign(chat, { messages: finished.messages }),
  });
  // The answer is written in the background, even if the page is closed.
  writer.writeAll(chunks).catch(console.error);
  return locate(id);
}

const routes = {
  'GET /': () => new Response(page, { headers: { 'content-type': 'text/html' } }),
  'GET /app.js': () => new Response(script.text, { headers: { 'content-type': 'text/javascript' } }),
  'GET /api/messages': () => Response.json(chat.messages),
  'POST /api/chat': async (request) =>
    Number(request.headers['content-length']) <= MAX_BODY_BYTES
      ? answer(await json(request))
      : new Response('The question is too long.', { status: 413 }),
  'GET /api/answer': (_request, query) => locate(query.get('id') ?? chat.answerId),
};

createServer(async (request, outgoing) => {
  const [path, query] = request.url.split('?');
  const route = routes[`${request.method} ${path}`] ?? (() => new Response(null, { status: 404 }));
  const response = await Promise.resolve(route(request, new URLSearchParams(query))).catch(
    ({ message }) => new Response(message, { status: 502 }),
  );
  outgoing.writeHead(response.status, Object.fromEntries(response.headers)).end(await response.text());
}).listen(Number(PORT), '127.0.0.1', () => console.log(`Open http://127.0.0.1:${PORT}/`));
