/** Imports files that were split, filtered or otherwise edited. The result is the original data, or a failure that names it. */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { CONCURRENT_CALLS } from '../../../src/cli/remote/concurrently.js';
import { importStorage } from '../../../src/cli/storage/import.js';
import { StreamClient } from '../../../src/cli/storage/stream-client.js';
import { startNode } from '../../node/cluster.js';
import { withoutProgress } from '../../support/progress.js';
import fc from '../../support/property.js';
import { until } from '../../support/until.js';

const root = t.testdir();
const USER = 'ops:a-password';
const authorization = `Bearer ${USER}`;
const start = () =>
  startNode('node-1', {
    storage: { directory: join(root, 'data'), bootstrap: 1 },
    history: [{ channels: ['*'], durable: true }],
    access: { users: [{ username: 'ops', password: 'a-password' }] },
    servers: [{ port: 0, bind: '127.0.0.1', protocol: 'durable-streams' }],
    streams: { defaultTtlSeconds: 600 },
  });
let node = await start();
t.teardown(() => node.close());
const streams = () => `http://${node.addresses.clients[0]}/v1/stream`;

async function send(stream: string, method: string, body?: string) {
  const headers = { authorization, 'content-type': 'text/plain' };
  let response: Response;
  await until(async () => {
    response = await fetch(`${streams()}/${encodeURIComponent(stream)}`, { method, headers, body });
    return response.status !== 503;
  });
  return response;
}

async function contentOf(stream: string) {
  const response = await send(stream, 'GET');
  const text = await response.text();
  return { text: response.ok ? text : null, closed: response.headers.has('stream-closed') };
}

async function textsOf(channel: string) {
  const request = { method: 'POST', headers: { authorization, 'content-type': 'application/json' } };
  const response = await fetch(`http://${node.addresses.api}/v2/history`, {
    ...request,
    body: JSON.stringify({ channel }),
  });
  return (await response.json()).messages.map(({ data }) => data);
}

/** Returns the printed totals, the warnings, and the error if the command has failed. */
async function run(lines: object[], user = USER, listener = streams()) {
  const file = join(root, 'lines.jsonl');
  writeFileSync(file, lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
  const options = { api: node.addresses.api, user, streams: listener, keyPrefix: 'import', json: true };
  let totals = {};
  const warnings = [];
  const error = await importStorage(
    options,
    file,
    (text) => (totals = JSON.parse(text)),
    (text) => warnings.push(text),
  ).catch((error) => error);
  return { ...totals, warnings: warnings.filter((text) => withoutProgress(text) !== ''), error };
}

/** The lines of a stream, as an export has them. */
function appends(stream: string, texts: Iterable<string>, fields = {}) {
  const { firstOffset = 2 } = fields;
  const whole = { contentType: 'text/plain', firstOffset, lastOffset: firstOffset + [...texts].length - 1 };
  return [...texts].map((text, i) => ({ stream, offset: firstOffset + i, ...whole, closed: false, text, ...fields }));
}
const messages = (channel: string, texts: Iterable<string>) =>
  [...texts].map((text, i) => ({ channel, position: `a-b:${i + 1}`, text }));
const WITHOUT_ENDS = { firstOffset: undefined, lastOffset: undefined };

t.test('storage import: a stream is complete after its parts, or after a trial and the whole file', async (t) => {
  for (const closed of [false, true])
    for (const restFrom of [2, 0]) {
      const stream = `parts/é?%${closed}${restFrom}`;
      const lines = appends(stream, 'abcdef', { closed });
      t.match(await run(lines.slice(0, 2)), {
        error: undefined,
        incompleteStreams: [stream],
        warnings: [/incomplete/],
      });
      t.strictSame(await contentOf(stream), { text: 'ab', closed: false });
      const rest = lines.slice(restFrom);
      t.hasStrict(await run(rest), { error: undefined, streams: { imported: 1, skipped: 0 }, warnings: [] });
      t.hasStrict(await run(rest), { error: undefined, streams: { imported: 0, skipped: 1 } });
      t.strictSame(await contentOf(stream), { text: 'abcdef', closed });
    }
});

t.test('storage import: lines without firstOffset and lastOffset are exact too, or fail', async (t) => {
  const open = appends('ends/open', 'abcdef', WITHOUT_ENDS);
  for (const part of [open.slice(0, 2), open.slice(2)]) t.equal((await run(part)).error, undefined);
  t.strictSame(await contentOf('ends/open'), { text: 'abcdef', closed: false });
  const closed = appends('ends/closed', 'abcdef', { ...WITHOUT_ENDS, closed: true });
  t.match((await run(closed.slice(2))).error, {
    code: 1,
    message: /lacks the append at offset 2;.*"firstOffset" to 4/,
  });
  t.equal((await contentOf('ends/closed')).text, null);
  await run(closed.slice(0, 2));
  t.match((await run(closed)).error, { code: 1, message: /line 3: the stream ends\/closed is closed, and lacks/ });
});

t.test('storage import: names each stream that has other data, and imports the others', async (t) => {
  await send('other/empty', 'PUT');
  await send('other/data', 'PUT', 'x');
  await send('other/longer', 'PUT', 'ab');
  await send('other/writer', 'PUT', 'x');
  await send('other/type', 'PUT');
  for (const stream of ['other/continued', 'other/reopened']) {
    await send(stream, 'PUT', 'a');
    await send(stream, 'POST', 'b');
  }
  await run(appends('other/closed', 'a', { closed: true }));
  const { error, streams } = await run([
    ...appends('other/data', 'ab'),
    ...appends('other/longer', 'a'),
    ...appends('other/writer', 'ab').slice(1),
    ...appends('other/type', '1', { contentType: 'application/json' }),
    ...appends('other/reopened', 'a', { closed: true }),
    ...appends('other/closed', 'ab').slice(0, 1),
    ...appends('other/continued', 'a'),
    ...appends('other/empty', 'ab'),
  ]);
  t.equal(error.code, 1);
  t.match(error.message.split('\n').slice(1), [
    /^line 1: the stream other\/data has other data than the append at offset 2/,
    /^line 3: the stream other\/longer has other data/,
    /^line 4: the stream other\/writer was changed by another writer/,
    /^line 5: the stream other\/type has the content type text\/plain/,
    /^line 6: the stream other\/reopened continues after its exported end/,
    /^line 7: the stream other\/closed was closed before its end/,
  ]);
  t.strictSame(streams, { imported: 1, skipped: 1 });
  for (const [name, text] of Object.entries({ data: 'x', writer: 'x', reopened: 'ab', empty: 'ab' }))
    t.strictSame(await contentOf(`other/${name}`), { text, closed: false }, name);
});

t.test('storage import: compares a JSON stream of several pages that several leaders have written', async (t) => {
  const texts = Array.from({ length: 9 }, (_, i) => `[ ${i},"${'é'.repeat(100_000)}" ]`);
  const lines = appends('pages', texts, { contentType: 'application/json' });
  for (const from of [0, 3, 6]) {
    await node.close();
    node = await start();
    t.equal((await run(lines.slice(from, from + 3))).error, undefined);
  }
  for (const from of [0, 1, 7])
    t.hasStrict(await run(lines.slice(from)), { error: undefined, streams: { skipped: 1 } }, `from line ${from}`);
  t.match((await run(lines.slice(5))).error, { message: /pages cannot be compared from offset 7/ });
  t.match((await run(lines.with(8, { ...lines[8], text: '[8]' }))).error, { message: /other data .* offset 10/ });
});

/** Records each request to the listener, with the streams of the requests that were in progress when it began. */
function recordRequests(t: Test) {
  const { send } = StreamClient.prototype;
  const inProgress: string[] = [];
  const requests: { stream: string; method: string; beside: string[] }[] = [];
  t.capture(StreamClient.prototype, 'send', function (stream, request) {
    requests.push({ stream, method: request.method, beside: [...inProgress] });
    inProgress.push(stream);
    return send.call(this, stream, request).finally(() => inProgress.splice(inProgress.indexOf(stream), 1));
  });
  return { requests, inProgress };
}

/** Forwards connections to a listener. It drops them instead of the responses from the 100th on, until `recover` is called. */
async function proxyTo(t: Test, target: () => string) {
  const { promise: failing, resolve: onFailing } = Promise.withResolvers<void>();
  let responsesLeft = 100;
  const server = createServer((client) => {
    const upstream = connect(Number(new URL(target()).port), '127.0.0.1');
    for (const socket of [client, upstream])
      socket
        .on('error', () => {})
        .on('close', () => {
          client.destroy();
          upstream.destroy();
        });
    t.teardown(() => void client.destroy());
    client.pipe(upstream).on('data', (bytes) => {
      if (--responsesLeft > 0) return void client.write(bytes);
      client.destroy();
      onFailing();
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());
  const recover = (): void => {
    responsesLeft = Number.POSITIVE_INFINITY;
  };
  return { url: `http://127.0.0.1:${server.address().port}/v1/stream`, failing, recover };
}

t.test('storage import: imports many streams at once, and the appends of each in order', async (t) => {
  const names = Array.from({ length: CONCURRENT_CALLS + 8 }, (_, i) => `many/${i}`);
  const { requests } = recordRequests(t);
  const lines = names.flatMap((name) => appends(name, 'abc', { closed: true }));
  t.hasStrict(await run(lines), { error: undefined, streams: { imported: names.length } });
  const mostAtOnce = (some) => 1 + Math.max(...some.map(({ beside }) => beside.length));
  t.equal(mostAtOnce(requests.slice(0, -names.length)), CONCURRENT_CALLS, 'appends');
  t.equal(mostAtOnce(requests.slice(-names.length)), CONCURRENT_CALLS, 'closes');
  t.notOk(requests.some(({ stream, beside }) => beside.includes(stream)));
  for (const name of names) t.strictSame(await contentOf(name), { text: 'abc', closed: true });
});

t.test('storage import: takes interleaved streams, and keeps a page only until another stream follows', async (t) => {
  const [first, second] = [appends('mixed/1', 'abcd'), appends('mixed/2', 'ef')];
  const lines = [first[0], first[1], second[0], first[2], first[3], second[1]];
  t.hasStrict(await run(lines), { error: undefined, streams: { imported: 2 } });
  t.equal((await contentOf('mixed/1')).text, 'abcd');
  const { requests } = recordRequests(t);
  t.hasStrict(await run(lines), { error: undefined, streams: { skipped: 2 } });
  t.strictSame(requests.map(({ stream }) => stream).sort(), ['mixed/1', 'mixed/1', 'mixed/2', 'mixed/2']);
});

t.test('storage import: a failure stops the other streams before the command ends', async (t) => {
  const { requests, inProgress } = recordRequests(t);
  const failing = {
    stream: appends('stop/invalid', ['{'], { contentType: 'application/json' }),
    batch: [{ channel: 'stop', mapKey: 'k', text: 'a' }],
  };
  for (const [name, lines] of Object.entries(failing)) {
    const long = appends(`stop/${name}`, 'a'.repeat(400));
    const { error } = await run([...long, ...lines, ...appends(`stop/after-${name}`, 'a')]);
    t.match(error, { code: 1, message: /^line 401: / });
    t.strictSame(inProgress, []);
    t.ok((await contentOf(`stop/${name}`)).text.length < long.length);
  }
  const before = requests.length;
  const refused = await run([...appends('login/1', 'a'), ...appends('login/2', 'a')], 'ops:wrong');
  t.match(refused.error, { message: /^line 1: status 401/ });
  t.equal(requests.length - before, 1, 'a wrong password is tried once');
});

t.test('storage import: many streams continue through a restart of the node', async (t) => {
  const names = Array.from({ length: CONCURRENT_CALLS + 8 }, (_, i) => `restart/${i}`);
  const proxy = await proxyTo(t, streams);
  const importing = run(
    names.flatMap((name) => appends(name, 'abcdef', { closed: true })),
    USER,
    proxy.url,
  );
  await proxy.failing;
  await node.close();
  node = await start();
  proxy.recover();
  t.hasStrict(await importing, { error: undefined, streams: { imported: names.length } });
  for (const name of names) t.strictSame(await contentOf(name), { text: 'abcdef', closed: true });
});

t.test('storage import: fails for messages that are out of order', async (t) => {
  const lines = messages('order', 'abc');
  t.match((await run(lines.toReversed())).error, { code: 1, message: /^line 2: the message a-b:2 of order follows/ });
  t.strictSame(await textsOf('order'), []);
  await run(lines.slice(1, 2));
  t.match((await run(lines)).error, { code: 1, message: /line 2: order is out of order, because an earlier import/ });
  const deadLetter = { ...messages('jobs', 'x')[0], deadLetter: { channel: 'jobs' } };
  t.equal((await run([...messages('jobs', 'abc').slice(1), deadLetter])).error, undefined);
  t.strictSame(await textsOf('jobs'), ['b', 'c', 'x']);
  const again = await run([...messages('jobs', 'abcd').slice(1), deadLetter]);
  t.equal(again.error, undefined, 'a dead letter has no order relative to the messages of its channel');
  t.strictSame(await textsOf('jobs'), ['b', 'c', 'x', 'd']);
});

const index = fc.nat(5);
const edits = fc.oneof(
  fc.tuple(index, index).map(
    ([from, to]) =>
      (lines) =>
        lines.slice(from, from + to + 1),
  ),
  index.map((at) => (lines) => lines.toSpliced(at, 1)),
  fc.tuple(index, index).map(
    ([from, to]) =>
      (lines) =>
        lines.toSpliced(to, 0, ...lines.slice(from, from + 2)),
  ),
  fc.constant((lines) => lines.toReversed()),
  fc.constant((lines) => lines.map((line) => ({ mapKey: null, base64: null, asString: null, stream: null, ...line }))),
);
const files = fc.array(fc.array(edits, { maxLength: 2 }), { minLength: 1, maxLength: 3 });
const payloads = fc.array(fc.constantFrom('a', 'aa', 'é'), { minLength: 6, maxLength: 6 });
let names = 0;

/** Imports each edited copy of the lines, and then all of them. `check` receives the result of each import. */
async function importEdited(name: string, lines: object[], copies, check): Promise<void> {
  for (const [i, changes] of [...copies, []].entries()) {
    const edited = changes.reduce((current, edit) => edit(current), lines);
    if (edited.length === 0) continue;
    const result = await run(edited);
    if (result.error !== undefined) t.match(result.error, { code: 1, message: new RegExp(` ${name} `) });
    await check(result, i === copies.length);
  }
}

t.test('storage import: after any edits, a stream is a prefix of the original, which the whole file completes', (t) =>
  fc.assert(
    fc.asyncProperty(
      payloads,
      files,
      fc.boolean(),
      fc.constantFrom(2, 9),
      async (texts, copies, closed, firstOffset) => {
        const stream = `edited/${names++}`;
        const original = texts.join('');
        await importEdited(stream, appends(stream, texts, { closed, firstOffset }), copies, async (result, isWhole) => {
          const content = await contentOf(stream);
          const isReported = result.error !== undefined || result.incompleteStreams.includes(stream);
          if (isWhole || !isReported) t.strictSame([content, isReported], [{ text: original, closed }, false]);
          else t.ok(original.startsWith(content.text ?? '') && (!content.closed || content.text === original));
        });
      },
    ),
    { numRuns: 40 },
  ),
);

t.test('storage import: after any edits, the whole file restores a channel, or the command names it', (t) =>
  fc.assert(
    fc.asyncProperty(files, (copies) => {
      const channel = `edited:${names++}`;
      return importEdited(channel, messages(channel, 'abcdef'), copies, async ({ error }, isWhole) => {
        if (isWhole) t.equal((await textsOf(channel)).join('') === 'abcdef', error === undefined);
      });
    }),
    { numRuns: 40 },
  ),
);
