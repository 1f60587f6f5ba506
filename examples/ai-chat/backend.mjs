/** The chat's backend. It writes each answer to a stream, and tells the page where to read it. */
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { convertToModelMessages, readUIMessageStream, streamText, toUIMessageStream } from 'ai';
import { buildSync } from 'esbuild';
import { SignJWT } from 'jose';
import { readChunks, STOP } from './chunks.js';
import { model } from './model.mjs';
import { AnswerWriter } from './writer.mjs';

const { PORT = 3003, STREAMS_URL = 'http://127.0.0.1:4437/v1/stream', TOKEN_SECONDS = 300 } = process.env;
/** Several nodes can be given, separated by commas. Behind a load balancer, one URL is enough. */
const NODES = STREAMS_URL.split(',');
const SECRET = new TextEncoder().encode('only-for-this-example-0123456789abcdef');
const LOGIN = { authorization: 'Bearer backend:only-for-this-example' };
const MAX_BODY_BYTES = 1_000_000;
const ANSWER_ID = /^[0-9a-f-]{36}$/;
// For the example only. A real backend takes the user from its login session.
const USER = process.env.CHAT_USER ?? 'ann';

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
/** Resolves when the latest answer has been saved. */
let saving;
let turn = 0;

const urlsOf = (id) => NODES.map((node) => `${node}/answers/${USER}/${encodeURIComponent(id)}`);

/** Returns the URL for reading an answer. Each call has a new token, and names the next node. */
async function readUrlOf(id) {
  const token = new SignJWT({ sub: USER }).setProtectedHeader({ alg: 'HS256' }).setIssuedAt();
  const signed = await token.setExpirationTime(`${TOKEN_SECONDS}s`).sign(SECRET);
  return `${urlsOf(id)[turn++ % NODES.length]}?token=${signed}`;
}

const locate = async (id) => Response.json({ id, url: await readUrlOf(id) });

/**
 * Reads an answer until its stream is closed, and saves it after its question. The model's own output is not saved,
 * because it can include text that was never stored and that no page has shown.
 */
async function save(id, question) {
  const stream = readChunks(await readUrlOf(id), () => readUrlOf(id));
  let stored = { role: 'assistant', parts: [] };
  for await (const message of readUIMessageStream({ stream, onError: console.error })) stored = message;
  chat.messages.splice(chat.messages.indexOf(question) + 1, 0, { ...stored, id });
}

/**
 * Closes an answer's stream, and returns false if the user has no such stream. Any instance of the backend can do this.
 * The stream's name contains the user, so a user cannot stop another user's answer.
 */
async function stop(id) {
  if (!ANSWER_ID.test(id)) return false;
  try {
    await new AnswerWriter(urlsOf(id), LOGIN).close(STOP);
    return true;
  } catch (error) {
    if (error.status === 404) return false;
    throw error;
  }
}

/** An answer that was stopped before its first word is empty, and some providers reject empty messages. */
const hasContent = ({ parts }) => parts.some(({ type, text }) => type !== 'step-start' && text !== '');

async function answer(message) {
  // Another tab may have started an answer that is still running.
  await stop(chat.answerId);
  await saving;
  const id = randomUUID();
  const question = { ...message, role: 'user' };
  const messages = await convertToModelMessages([...chat.messages.filter(hasContent), question], {
    ignoreIncompleteToolCalls: true,
  });
  const writer = new AnswerWriter(urlsOf(id), LOGIN);
  await writer.create();
  chat.messages.push(question);
  chat.answerId = id;
  const generation = new AbortController();
  const { stream } = streamText({ model, messages, abortSignal: generation.signal });
  // The answer is written in the background, even if the page is closed.
  writer.writeAll(toUIMessageStream({ stream, generateMessageId: () => id })).catch(console.error);
  // The read ends as soon as anyone closes the stream, so this also stops a model that is silent.
  saving = save(id, question)
    .catch(console.error)
    .finally(() => generation.abort());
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
  'POST /api/stop': async (_request, query) =>
    (await stop(query.get('id')))
      ? Response.json({})
      : new Response('You have no answer with this ID.', { status: 404 }),
};

createServer(async (request, outgoing) => {
  const [path, query] = request.url.split('?');
  const route = routes[`${request.method} ${path}`] ?? (() => new Response(null, { status: 404 }));
  const response = await Promise.resolve(route(request, new URLSearchParams(query))).catch(
    ({ message }) => new Response(message, { status: 502 }),
  );
  outgoing.writeHead(response.status, Object.fromEntries(response.headers)).end(await response.text());
}).listen(Number(PORT), '127.0.0.1', () => console.log(`Open http://127.0.0.1:${PORT}/`));
