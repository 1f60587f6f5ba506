/** Checks the TypeScript client with wrappers of `fetch`, which modify requests and throw their own errors. */
import http from 'node:http';
import { inspect } from 'node:util';
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { embeddedNode } from '../library/embedded.js';

const LOGIN = { user: 'shop', password: 'correct-horse' };
const SECRETS = new RegExp(`correct-horse|${btoa('shop:correct-horse')}`);

function failureWith(createError) {
  const fetch = (url, init) => Promise.reject(createError(url, init));
  return new Lumesh({ ...LOGIN, fetch, timeoutSeconds: 0.2 }).publish('news', 'hello').catch((error) => error);
}

const refused = (fields = {}) => Object.assign(new TypeError('no connection'), { code: 'ECONNREFUSED' }, fields);

for (const [content, createError] of Object.entries({
  'the options of the request': (_url, config) => refused({ config }),
  'a Request': (url, init) => refused({ request: new Request(url, init) }),
  'the URL of a proxy': () => refused({ cause: new Error('no tunnel via http://me:correct-horse@proxy:3128/') }),
}))
  t.test(`lumesh-client: an error has no credentials if its cause contains ${content}`, async (t) => {
    const error = await failureWith(createError);
    t.notMatch(inspect(error, { depth: null }), SECRETS);
    const cause = { name: 'TypeError', message: 'no connection', code: 'ECONNREFUSED' };
    t.match(error, { code: 'unreachable', executed: false, cause });
  });

t.test('lumesh-client: a cause without credentials stays unchanged', async (t) => {
  const cause = refused();
  t.equal((await failureWith(() => Object.assign(cause, { self: cause }))).cause, cause);
});

t.test('lumesh-client: a header that a wrapper of fetch adds does not reach the next request', async (t) => {
  const inherited: unknown[] = [];
  const fetch = async (_url, { headers }) => {
    inherited.push(headers.baggage);
    headers.baggage = 'user=1001';
    return Response.json({ delivered: 0, failed: 0, unconfirmed: [] });
  };
  const lumesh = new Lumesh({ fetch });
  for (const data of ['first', 'second']) await lumesh.publish('news', data);
  t.strictSame(inherited, [undefined, undefined]);
});

t.test('lumesh-client: each node:http request has its own headers, which a tracer may modify', async (t) => {
  const lumesh = new Lumesh({ url: `http://${(await embeddedNode(t)).addresses.api}` });
  const calls = t.capture(http, 'request', http.request);
  for (const data of ['first', 'second']) await lumesh.publish('news', data);
  const [first, second] = calls().map(({ args }) => args[0].headers);
  t.not(first, second);
});
