/** Scenarios for the calls, retries, tokens and webhooks of the backend clients. */
import { Centrifuge } from 'centrifuge';
import { jwtVerify } from 'jose';
import { WebSocket } from 'ws';
import { scripted } from '../adapters/centrifuge/servers.js';
import { Client, startNode } from '../node/cluster.js';
import { claimPort } from '../support/ports.js';
import { until } from '../support/until.js';
import { LIMITED_LOGIN, LOGIN, type Scenarios, storedIn, TOKEN_SECRET, WEBHOOK_SECRETS } from './context.js';
import { startProxy } from './http-proxy.js';

export const CALL_SCENARIOS: Scenarios = {
  async 'publishes text, JSON, null and bytes, reads them back and purges them'(t, { client, channel }) {
    const first = await client.run('publish', { channel, data: 'Grüße 👋' });
    t.match(first, { delivered: 0, failed: 0, unconfirmed: [], position: /:1$/ });
    for (const data of [{ snake_case: 1, camelCase: [null] }, null, '', { bytes: [0, 255, 128] }])
      await client.run('publish', { channel, data });
    const payloads = [
      { data: '{"snake_case":1,"camelCase":[null]}' },
      { data: 'null' },
      { data: /^$/ },
      { base64: 'AP+A' },
    ];
    t.match(await client.run('history', { channel, since: first.position }), { recovered: true, messages: payloads });
    t.equal((await client.run('history', { channel, limit: 5 })).messages[0].data, 'Grüße 👋');
    await client.run('purgeHistory', { channel, upTo: first.position });
    t.equal((await client.run('history', { channel })).messages.length, payloads.length);
    await client.run('purgeHistory', { channel });
    t.strictSame((await client.run('history', { channel })).messages, []);
  },

  async 'tells a string from a value with the same text'(t, { client, channel }) {
    for (const data of ['[1]', [1]]) await client.run('publish', { channel, data });
    t.match((await client.run('history', { channel })).messages, [
      { data: '[1]', asString: true },
      { data: '[1]', asString: false },
    ]);
  },

  async 'passes on asString with every kind of write'(t, { client, channel, id, urls }) {
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, ...LOGIN });
    const text = { data: '[1]', asString: true };
    await client.run('publish', { channel, ...text });
    await client.run('broadcast', { channels: [channel], ...text });
    await client.run('batch', { messages: [{ channel, ...text }] });
    await client.run('mapSet', { channel: `board.${id}`, key: 'a', ...text });
    t.match(proxy.calls, [{ params: text }, { params: text }, { params: { publishes: [text] } }, { params: text }]);
  },

  async 'passes on a key and a condition, and does not retry a refusal'(t, { client, channel, urls }) {
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: `${proxy.url}/`, ...LOGIN });
    const { position } = await client.run('publish', { channel, data: 'a', idempotencyKey: 'k' });
    t.match(await client.run('publish', { channel, data: 'a', idempotencyKey: 'k' }), { position, duplicate: true });
    await client.run('publish', { channel, data: 'b', ifPosition: position });
    await t.rejects(client.run('publish', { channel, data: 'c', ifPosition: position }), { code: 'conflict' });
    const invalid = { code: 'invalid_argument', field: 'channel', retry: false };
    await t.rejects(client.run('publish', { channel: 'a b', data: 'x' }), invalid);
    await client.run('connect', { url: proxy.url });
    await t.rejects(client.run('publish', { channel, data: 'x' }), { code: /^not_authori/, retry: false });
    t.equal(proxy.count('publish'), 6);
  },

  async 'reports a call as not executed only if that holds for every attempt'(t, { client, channel, urls }) {
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: [`http://127.0.0.1:${await claimPort()}`, proxy.url], ...LOGIN });
    const error = { code: 'forbidden', message: 'refused', retry: false, executed: false };
    const refusal = { status: 403, body: JSON.stringify({ error }) };
    const listOf = (error) => ({ status: 200, body: JSON.stringify({ results: [{ channel, error }] }) });
    const publish = async (...faults) => {
      proxy.faults.push(...faults);
      const failure = await client.run('publish', { channel, data: 'x' }).catch((thrown) => thrown);
      return [failure.code, failure.executed ?? null];
    };
    const broadcast = async (...faults) => {
      proxy.faults.push(...faults);
      return (await client.run('broadcast', { channels: [channel], data: 'x' })).results[0].error.executed ?? null;
    };
    t.strictSame(await publish(refusal), ['forbidden', false]);
    await client.run('connect', { url: proxy.url, ...LOGIN });
    t.strictSame(await publish('reset', refusal), ['forbidden', null]);
    const temporary = { ...error, retry: true };
    t.equal(await broadcast(listOf(temporary), listOf(error)), false);
    t.equal(await broadcast('reset', listOf(error)), null);
    t.equal(await broadcast(listOf({ ...temporary, executed: undefined }), listOf(error)), null);
    t.equal(await broadcast(listOf(temporary), 'reset', refusal), null);
  },

  async 'calls a script, and repeats only a call that was not executed'(t, { client }) {
    const script = `
      local runs = 0
      function on_call(request)
        runs = runs + 1
        if request.method == "busy" then return false, 503, "try again", "temporary" end
        return { runs = runs, data = request.data }
      end`;
    const node = await startNode('scripted', { servers: [scripted(t, script)], lua: { dialect: 'lua54' } });
    t.teardown(() => node.close());
    const proxy = await startProxy(t, `http://${node.addresses.api}`);
    await client.run('connect', { url: [`http://127.0.0.1:${await claimPort()}`, proxy.url] });
    const error = { code: 'overloaded', message: 'refused', retry: true, executed: false };
    proxy.faults.push({ status: 429, body: JSON.stringify({ error }) });
    const data = { snake_case: 1, camelCase: [null] };
    t.strictSame(await client.run('callScript', { method: 'count', data }), { runs: 1, data });

    const failureOf = async (args: object) => {
      const { code, executed, scriptCode } = await client.run('callScript', args).catch((thrown) => thrown);
      return [code, executed ?? null, scriptCode ?? null];
    };
    proxy.faults.push('reset');
    t.strictSame(await failureOf({ method: 'count' }), ['unreachable', null, null]);
    t.strictSame(await failureOf({ method: 'busy' }), ['script_refused', null, 503]);
    t.strictSame(await failureOf({ method: 'count', script: 'other.lua' }), ['invalid_argument', false, null]);
    t.strictSame(await client.run('callScript', { method: 'count' }), { runs: 4 });
  },

  async 'erases an earlier message'(t, context) {
    const { client, channel } = context;
    const { position } = await client.run('publish', { channel, data: 'a' });
    await client.run('publish', { channel, data: 'b', erases: [position] });
    t.strictSame(await storedIn(context, channel), ['b']);
  },

  async 'iterates over a history and over the pages of a list'(t, { client, channel, api, id }) {
    const values = Array.from({ length: 1003 }, (_, n) => ({ n }));
    t.strictSame(await client.run('messages', { channel }), []);
    for (const part of [values.slice(0, 1000), values.slice(1000)])
      await api('batch', { publishes: part.map((data) => ({ channel, data })) });
    t.strictSame(await client.run('messages', { channel }), values);
    t.strictSame(await client.run('messages', { channel, since: '-1002' }), values.slice(1));
    for (const data of [1, 2, 3]) await api('publish', { channel: `short.${id}`, data });
    await t.rejects(client.run('messages', { channel: `short.${id}` }), { code: 'not_recovered', message: /too_old/ });
    const pages = await client.run('pages', { method: 'nodes.list', limit: 2 });
    t.strictSame(
      pages.map(({ nodes }: { nodes: unknown[] }) => nodes.length),
      [2, 1],
    );
  },

  async 'refuses invalid options'(t, { client, channel }) {
    const refuses = (operation: string, args: object, message: RegExp) =>
      t.rejects(client.run(operation, args), { message });
    await refuses('publish', { channel, data: 'x', idempotency: 'k' }, /idempotency/);
    await refuses('work', { channel, consumer: 'w', concurrency: 0 }, /concurrency must be an integer from 1/);
    await refuses('work', { channel, consumer: 'w', lease: 5 }, /lease/);
    await refuses('connect', { url: 'localhost:6789' }, /url must be an address such as .* but is "localhost:6789"/);
    await refuses(
      'connect',
      { url: 'http://shop:secret@127.0.0.1:6789' },
      /^url must not contain credentials; use user and password$/,
    );
    await refuses('connect', { url: [] }, /url is an empty list/);
    await refuses('connect', { user: 'shop' }, /both user and password/);
    await refuses('connect', { timeoutSeconds: 0 }, /must be a number above 0/);
    await refuses('signToken', { secret: '', user: 'ann' }, /secret is empty/);
    await refuses('signToken', { secret: 's', user: 1001 }, /user must be a string/);
    await refuses('signToken', { secret: 's', user: 'ann', claims: { exp: 1 } }, /must not contain "exp"/);
  },

  async 'stores a message once if responses are lost'(t, context) {
    const { client, channel, urls } = context;
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, attemptTimeoutSeconds: 1, timeoutSeconds: 100, ...LOGIN });
    proxy.faults.push('reset', { status: 502, body: '<h1>Bad Gateway</h1>' }, 'hang');
    t.match(await client.run('publish', { channel, data: 'once' }), { duplicate: true, position: /:1$/ });
    t.equal(new Set(proxy.calls.map(({ params }) => params.idempotencyKey)).size, 1);
    t.match(proxy.calls[0].params.idempotencyKey, /^lumesh-retry:.{20}$/);
    t.strictSame(await storedIn(context, channel), ['once']);
  },

  async 'writes to a map once if responses are lost, and does not retry at its limit'(t, { client, id, urls }) {
    const channel = `board.${id}`;
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, ...LOGIN });
    const withLostResponse = (operation: string, args: object) => {
      proxy.faults.push('reset');
      return client.run(operation, { channel, ...args });
    };
    const repeated = { applied: true, duplicate: true };
    t.match(await withLostResponse('mapSet', { key: 'a', data: { n: 1 }, only: 'new', version: 7 }), repeated);
    const outdated = await client.run('mapSet', { channel, key: 'a', data: 'old', version: 6 });
    t.match(outdated, { applied: false, reason: 'version' });
    await client.run('mapSet', { channel, key: 'b', data: { bytes: [0, 255, 128] } });
    await t.rejects(client.run('mapSet', { channel, key: 'c', data: 1 }), { code: 'map_full', retry: false });
    t.equal(proxy.count('map.set'), 5);
    const entries = [
      { key: 'a', data: '{"n":1}', version: '7' },
      { key: 'b', base64: 'AP+A' },
    ];
    t.match(await client.run('mapGet', { channel }), { keys: 2, entries });
    const condition = { channel, key: 'b', ifUnchangedSince: (await client.run('mapGet', { channel })).position };
    t.match(await withLostResponse('mapSet', { ...condition, data: 2 }), repeated);
    t.match(await client.run('mapSet', { ...condition, data: 3 }), { applied: false, reason: 'key_changed' });
    t.match(await client.run('mapRemove', condition), { applied: false, reason: 'key_changed' });
    t.match(await withLostResponse('mapRemove', { key: 'a' }), repeated);
    t.match(await client.run('mapGet', { channel, key: 'a' }), { keys: 1, entries: { length: 0 } });
    t.match(await withLostResponse('mapClear', {}), repeated);
    t.equal((await client.run('mapGet', { channel })).keys, 0);
  },

  async 'writes an ordered batch to a map once if its response is lost'(t, { client, id, urls }) {
    const channel = `board.${id}`;
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, ...LOGIN });
    const writes = [
      { channel, key: 'a', remove: true },
      { channel, key: 'a', data: { n: 1 }, version: 7 },
      { channel, key: 'b', data: 'text' },
      { channel, key: 'c', data: 'over the limit' },
      { channel, key: 'a', remove: true },
    ];
    proxy.faults.push('reset');
    t.match(await client.run('mapBatch', { writes, ordered: true }), [
      { channel, applied: false, reason: 'key_not_found' },
      { applied: true, duplicate: true },
      { applied: true, duplicate: true },
      { error: { code: 'map_full' } },
      { error: { code: 'not_ready' } },
    ]);
    const entries = [
      { key: 'a', data: '{"n":1}', version: '7' },
      { key: 'b', data: 'text' },
    ];
    t.match(await client.run('mapGet', { channel }), { entries });
    t.strictSame(await client.run('mapBatch', { writes: [] }), []);
    t.equal(proxy.count('batch'), 2);
  },

  async 'repeats a publish without a key only if it was never sent'(t, context) {
    const { client, channel, urls } = context;
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: [`http://127.0.0.1:${await claimPort()}`, proxy.url], ...LOGIN });
    proxy.faults.push('reset');
    const error = { code: 'unreachable', retry: true };
    await t.rejects(client.run('publish', { channel, data: 'once', idempotencyKey: null }), error);
    t.strictSame(proxy.calls, [{ method: 'publish', params: { channel, data: 'once' } }]);
    t.strictSame(await storedIn(context, channel), ['once']);
  },

  async 'repeats only those messages without a key that the node did not execute'(t, context) {
    const { client, channel, urls } = context;
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, ...LOGIN });
    const unknown = { code: 'overloaded', message: 'later', retry: true };
    const error = { ...unknown, executed: false };
    proxy.faults.push({ status: 429, body: JSON.stringify({ error }) });
    await client.run('publish', { channel, data: 'a', idempotencyKey: null });
    const channels = [channel, `${channel}-other`];
    const results = [
      { channel, error },
      { channel: channels[1], error: unknown },
    ];
    proxy.faults.push({ status: 200, body: JSON.stringify({ results }) });
    await client.run('broadcast', { channels, data: 'b', idempotencyKey: null });
    t.strictSame(proxy.calls.at(-1).params.channels, [channel]);
    t.strictSame(await storedIn(context, channel), ['a', 'b']);
  },

  async 'gives up at its time limit, and explains an unexpected response'(t, { client, channel, urls }) {
    const port = await claimPort();
    await client.run('connect', { url: `http://127.0.0.1:${port}`, timeoutSeconds: 0.3 });
    await t.rejects(client.run('history', { channel }), {
      code: /unreachable|timeout/,
      message: new RegExp(`:${port}/v2/history`),
    });
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, ...LOGIN });
    const error = { code: 'overloaded', message: 'later', retry: true, retryAfterSeconds: 3600 };
    proxy.faults.push({ status: 429, body: JSON.stringify({ error }) });
    await t.rejects(client.run('history', { channel }), { code: 'overloaded' }, 'the delay exceeds the time limit');
    proxy.faults.push(
      { status: 200, body: '<html>' },
      { status: 404, body: '{"E":{"c":105}}' },
      { status: 307, body: '' },
    );
    for (let i = 0; i < 3; i++)
      await t.rejects(client.run('history', { channel }), { code: 'invalid_response', message: /API port/ });
    t.equal(proxy.count('history'), 4);
  },

  async 'tries the next address after any failure of a proxy, except a size limit'(t, { client, channel, urls }) {
    const proxy = await startProxy(t, urls[0]);
    const publishAfter = async (status: number, url: readonly string[], retryAfter = '3600') => {
      await client.run('connect', { url, ...LOGIN });
      proxy.faults.push({ status, body: '{"error":{"code":"Proxy"}}', headers: { 'retry-after': retryAfter } });
      return client.run('publish', { channel, data: status });
    };
    for (const status of [404, 500, 521, 403]) t.ok((await publishAfter(status, [proxy.url, urls[1]])).position);
    await t.rejects(publishAfter(413, [proxy.url, urls[1]]), { code: 'too_large', message: /proxy.*size limit/ });
    for (const retryAfter of ['3600', new Date(Date.now() + 3_600_000).toUTCString()])
      t.ok((await publishAfter(503, [proxy.url], retryAfter)).position, 'a delay above the time limit is ignored');
    t.equal(proxy.calls.length, 9);
    t.ok((await publishAfter(404, [proxy.url], 'soon')).position);
  },

  async 'sends HTTPS requests only to a trusted certificate'(t, { client, channel, urls }) {
    const [untrusted, trusted] = [await startProxy(t, urls[0], 'second'), await startProxy(t, urls[0], 'first')];
    await client.run('connect', { url: [untrusted.url, trusted.url], ...LOGIN });
    t.match(await client.run('publish', { channel, data: 'secret' }), { position: /:1$/ });
    t.strictSame(untrusted.calls, []);
  },

  async 'limits its requests in flight, and never sends a call that timed out waiting'(t, context) {
    const { client, channel, urls } = context;
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, maxInFlight: 1, ...LOGIN });
    const first = client.run('publish', { channel, data: 'first' });
    const resume = await proxy.holdCall('publish', 1);
    const second = client.run('publish', { channel, data: 'second' });
    const late = client.run('publish', { channel, data: 'late', timeoutSeconds: 0.1 });
    await t.rejects(late, { code: 'timeout', message: /in flight/ });
    t.equal(proxy.calls.length, 1);
    resume();
    await Promise.all([first, second]);
    await client.run('publish', { channel, data: 'third' });
    t.strictSame(await storedIn(context, channel), ['first', 'second', 'third']);
  },

  async 'sends a retry before the calls that are waiting for their first attempt'(t, context) {
    const { client, channel, urls } = context;
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, maxInFlight: 1, ...LOGIN });
    const publish = (data, options) => client.run('publish', { channel, data, ...options });
    /** The client's earlier calls and shorter timers come before this timeout. */
    const timeOut = () => t.rejects(publish('late', { timeoutSeconds: 1 }), { code: 'timeout' });
    const retried = publish('retried');
    const fail = await proxy.holdCall('publish', 1);
    const newer = Array.from({ length: 20 }, () => publish('newer'));
    await timeOut();
    proxy.faults.push({ status: 502, body: '' });
    fail();
    const resume = await proxy.holdCall('publish', 2);
    await timeOut();
    resume();
    await Promise.all([retried, ...newer]);
    t.match((await retried).position, /:[1-9]$/, 'the retry is among the first of the 21 messages');
  },

  async 'splits a large broadcast, and stops after a part has failed as a whole'(t, { client, urls }) {
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, ...LOGIN });
    const channels = Array.from({ length: 5001 }, (_, i) => `campaign.${i}`);
    const broadcast = (count: number) => client.run('broadcast', { channels: channels.slice(0, count), data: 'x' });
    const { results } = await broadcast(1001);
    t.equal(results.map(({ channel, error }) => error?.message ?? channel).join(), channels.slice(0, 1001).join());
    t.strictSame(
      proxy.calls.map(({ params }) => params.channels.length),
      [1000, 1],
    );

    const error = { code: 'forbidden', message: 'no', retry: false };
    const refusal = { status: 403, body: JSON.stringify({ error }) };
    proxy.faults.push(refusal);
    await t.rejects(broadcast(1001), { code: 'forbidden' });
    const firstPart = { status: 200, body: JSON.stringify({ results: results.slice(0, 1000) }) };
    proxy.faults.push(firstPart, ...Array(4).fill(refusal));
    const partial = (await broadcast(5001)).results;
    t.match([partial[999], partial[1000]], [{ delivered: 0 }, { channel: channels[1000], error }]);
    t.match(partial.at(-1), { channel: channels[5000], error: { message: /an earlier part/, executed: false } });
  },

  async 'fails only the refused channels of a large broadcast, or publishes nothing'(t, { client, urls }) {
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, ...LIMITED_LOGIN });
    const channels = Array.from({ length: 2003 }, (_, i) => `campaign.${i}`);
    const broadcast = (names: string[]) =>
      client.run('broadcast', { channels: names, data: 'x', idempotencyKey: null });
    await t.rejects(broadcast(['a b', ...channels]), { code: 'invalid_argument', executed: false });
    t.equal(proxy.calls.length, 1);

    Object.assign(channels, { 1500: 'campaign.a b', 1501: `campaign.${'张'.repeat(400)}`, 1502: '', 2001: 'other' });
    const { results } = await broadcast(channels);
    t.equal(results.map(({ channel }) => channel).join(), channels.join());
    t.equal(
      results
        .flatMap(({ error }, i) => (error ? `${i} ${error.code} ${error.executed}` : []))
        .slice(0, 5)
        .join(', '),
      '1500 invalid_argument false, 1501 invalid_argument false, 1502 invalid_argument false, 2001 forbidden false',
    );
    t.equal(proxy.calls.length, 37);

    const firstPart = { status: 200, body: JSON.stringify({ results: results.slice(0, 1000) }) };
    proxy.faults.push(firstPart, { status: 413, body: '' });
    const afterSplit = (await broadcast(channels.slice(0, 1002))).results.slice(1000);
    t.match(afterSplit, [{ delivered: 0 }, { delivered: 0 }], 'a part whose names exceed a size limit is split too');
  },

  async 'repeats only the failed parts of a broadcast or batch'(t, context) {
    const { client, channel, urls } = context;
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, ...LOGIN });
    const channels = [`${channel}.a`, `${channel}.b`];
    const stored = { channel: channels[0], delivered: 7, failed: 0, unconfirmed: [], position: null, duplicate: false };
    const failed = { channel: channels[1], error: { code: 'not_ready', message: 'not ready', retry: true } };
    proxy.faults.push({ status: 200, body: JSON.stringify({ results: [stored, failed] }) });
    const { results } = await client.run('broadcast', { channels: [channels[0], ...channels], data: 'all' });
    t.match(results, [{ delivered: 7 }, { channel: channels[1], position: /:1$/ }]);
    t.strictSame(proxy.calls[1].params, { ...proxy.calls[0].params, channels: [channels[1]] });

    proxy.faults.push('reset');
    const messages = [
      { channel, data: 'a' },
      { channel: channels[1], data: 'x', ifPosition: 'other-1:9' },
      { channel, data: 'b' },
    ];
    const batch = await client.run('batch', { messages });
    t.match(batch.results, [{ duplicate: true }, { error: { code: 'conflict' } }, { duplicate: true }]);
    t.strictSame(await storedIn(context, channel), ['a', 'b']);
    t.strictSame(await client.run('broadcast', { channels: [], data: 'x' }), { results: [] });
  },

  async 'resumes an ordered batch at a temporary failure, and stops a channel at a permanent one'(t, context) {
    const { client, channel, urls } = context;
    const proxy = await startProxy(t, urls[0]);
    await client.run('connect', { url: proxy.url, ...LOGIN });
    const messages = [
      { channel, data: 'a' },
      { channel, data: 'b', ifPosition: 'other-1:9' },
      { channel, data: 'c' },
      { channel: `${channel}.other`, data: 'd' },
    ];
    const error = { code: 'not_ready', message: 'not ready', retry: true };
    const failures = messages.map(({ channel }) => ({ channel, error }));
    proxy.faults.push({ status: 200, body: JSON.stringify({ results: failures }) });
    const { results } = await client.run('batch', { messages, ordered: true });
    const first = { position: /:1$/ };
    t.match(results, [first, { error: { code: 'conflict' } }, { error: { code: 'overloaded' } }, first]);
    t.strictSame(await storedIn(context, channel), ['a']);
    await client.run('batch', { messages: [messages[0]], ordered: false });
    t.strictSame(
      proxy.calls.map(({ params }) => params.ordered),
      [true, true, undefined],
    );
  },

  async 'stores each of 200 publishes once while its node is killed'(t, context) {
    const { client, channel, cluster } = context;
    await client.run('connect', { url: context.urls, timeoutSeconds: 100, ...LOGIN });
    const payloads = Array.from({ length: 200 }, (_, i) => `message ${i}`);
    const remaining = payloads.values();
    let killed: Promise<void> | undefined;
    const publisher = async (): Promise<void> => {
      for (const data of remaining) {
        await client.run('publish', { channel, data });
        if (data === 'message 60') killed = cluster.kill([cluster.nodes[0]]);
      }
    };
    await Promise.all(Array.from({ length: 16 }, publisher));
    await killed;
    t.strictSame((await storedIn(context, channel)).sort(), payloads.sort());
    await cluster.start([cluster.nodes[0]]);
  },

  async 'signs tokens that the nodes accept and can revoke'(t, { client, cluster, id }) {
    const [secret, user, channel] = [TOKEN_SECRET, `änn-${id}`, `private.${id}`];
    const claims = { info: { name: 'Änn' }, tenant: 17, 'https://example.com/teams': ['a', 'b'] };
    const token = await client.run('signToken', { secret, user, ttlSeconds: 300, claims });
    const { payload } = await jwtVerify(token, new TextEncoder().encode(secret));
    t.strictSame(payload, { ...claims, sub: user, iat: payload.iat, exp: payload.iat! + 300 });

    const url = `ws://${cluster.nodes[1].addresses.clients[0]}/connection/websocket`;
    const browser = new Centrifuge(url, { token, websocket: WebSocket });
    t.teardown(() => browser.disconnect());
    const grant = await client.run('signSubscriptionToken', { secret, user, channel });
    const subscription = browser.newSubscription(channel, { token: grant });
    subscription.subscribe();
    browser.connect();
    await subscription.ready(100_000);
    t.match(await client.run('publish', { channel, data: {} }), { delivered: 1 });
    t.match(await client.run('call', { method: 'tokens.revoke', user }), { user, closed: 1, revokedAt: /^\d{4}-/ });
  },

  async 'verifies the job of a webhook consumer'(t, { client, api, id, webhooks }) {
    const { position } = await api('publish', { channel: 'orders.hook', data: { id } });
    const find = () => webhooks.find(({ body }) => body.includes('orders.hook') && body.includes(`"${position}"`));
    await until(() => find() !== undefined, 'the webhook arrives');
    const { headers, body } = find()!;
    t.strictSame(await client.run('webhookPayload', { secret: WEBHOOK_SECRETS[0], headers, body }), { id });
  },

  async 'reads presence and verifies its webhooks'(t, { client, cluster, api, id, webhooks }) {
    const channel = `room.${id}`;
    const token = await client.run('signToken', { secret: TOKEN_SECRET, user: 'jörg' });
    const member = await Client.open(cluster.nodes[1].addresses.clients[0], `/?token=${token}`);
    t.teardown(() => member.close());
    await member.request({ op: 'subscribe', channel });
    await until(
      async () => (await api('presence', { channel })).clients === 1,
      "the channel's leader lists the member",
    );
    t.match(await client.run('presence', { channel }), { clients: 1, members: [{ user: 'jörg' }] });

    for (const [index, secret] of WEBHOOK_SECRETS.entries()) {
      const find = () => webhooks.find(({ path, body }) => path === `/${index}` && body.includes(`"${channel}"`));
      await until(() => find() !== undefined, 'the webhook arrives');
      const { headers, body } = find()!;
      const { events } = await client.run('verifyWebhook', { secret, headers, body });
      t.match(events.at(-1), { event: 'join', channel, user: 'jörg', clients: 1 });
      const refuses = (change: object, message: RegExp) =>
        t.rejects(client.run('verifyWebhook', { secret, headers, body, ...change }), {
          code: 'invalid_signature',
          message,
        });
      await refuses({ body: body.replace('jörg', 'eve') }, /does not match/);
      await refuses({ secret: 'another' }, /does not match/);
      await refuses({ headers: { ...headers, 'webhook-signature': 'v1,é v2,' } }, /does not match/);
      await refuses({ headers: { ...headers, 'webhook-timestamp': '1000' } }, /timestamp/);
      await refuses({ headers: { ...headers, 'webhook-timestamp': 'now' } }, /timestamp/);
      await refuses({ headers: {} }, /no webhook-signature header/);
    }
  },
};
