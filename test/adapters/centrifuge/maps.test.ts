/**
 * Maps with centrifuge-js and the server API on three nodes. With `CENTRIFUGO=centrifugo`, the same tests run against
 * Centrifugo 6.9.1 with Redis, and `differs` marks each difference.
 */
import t, { type Test } from 'tap';
import { extendDeadlines } from '../../support/long-timeouts.js';
import { until } from '../../support/until.js';
import { mapCalls } from './map-calls.js';
import { MapCopy } from './map-copy.js';
import { CENTRIFUGO, startMapServers } from './map-servers.js';
import { RawClient } from './proxy-backend.js';
import { connect, connectBinary, next, sign } from './servers.js';

t.after(extendDeadlines());

const nodes = await startMapServers(t);
const { token, url, client, call, set, remove, read, fill } = await mapCalls(nodes);
const keysOf = ({ entries = [] }): string[] => entries.map(({ key }) => key);
const differs = <T>(lumesh: T, centrifugo: T): T => (CENTRIFUGO === undefined ? lumesh : centrifugo);

async function raw(t: Test): Promise<RawClient> {
  const socket = await RawClient.open(url(1));
  t.teardown(() => socket.socket.close());
  await socket.call('connect', { token });
  return socket;
}

for (const [format, open] of [
  ['JSON', connect],
  ['Protobuf', connectBinary],
] as const) {
  t.test(`Maps: a subscriber gets the state, then each change, and recovers missed ones (${format})`, async (t) => {
    const channel = `board:${format}`;
    await set(channel, 'a', 1);
    await set(channel, 'b "é"', { n: 2 }, { tags: { color: 'red' } });
    await set(channel, 'a', 3);
    const copy = await MapCopy.open(open(t, url(1), { token }), channel);
    t.strictSame(copy.values, { a: 3, 'b "é"': { n: 2 } });
    await remove(channel, 'b "é"');
    await set(channel, 'c', 4);
    t.strictSame(await copy.with('c'), { a: 3, c: 4 });
    t.match(copy.updates, [{ key: 'b "é"', removed: true }, { key: 'c' }]);
    t.equal(copy.updates[0].tags?.color, differs('red', undefined));

    copy.subscription.unsubscribe();
    await remove(channel, 'a');
    await set(channel, 'd', 5);
    copy.subscription.subscribe();
    t.match(await next(copy.subscription, 'subscribed'), { recovered: true });
    await set(channel, 'e', 6);
    t.strictSame(await copy.with('e'), { c: 4, d: 5, e: 6 });
    t.strictSame([copy.syncs, copy.updates.length], [1, 5]);
  });

  t.test(`Maps: subscribers set and remove keys (${format})`, async (t) => {
    const channel = `open:${format}`;
    const writer = await MapCopy.open(open(t, url(1), { token }), channel);
    const reader = await MapCopy.open(client(t, 2), channel);
    const encode = (n: number) => (format === 'JSON' ? n : Buffer.from(String(n)));
    await writer.subscription.publish('a', encode(1));
    await writer.subscription.remove('a');
    await writer.subscription.remove('absent');
    await writer.subscription.publish('b', encode(2));
    t.strictSame(await reader.with('b'), { b: 2 });
    t.match(reader.updates, [{ key: 'a', info: { user: 'ann' } }, { removed: true, info: undefined }, { key: 'b' }]);
    t.strictSame(await writer.with('b'), { b: 2 });
  });

  t.test(`Maps: a tags filter applies to the state, the changes and a recovery (${format})`, async (t) => {
    const channel = `board:filter${format}`;
    const both = async (n: number) => {
      for (const color of ['blue', 'red']) await set(channel, `${color}${n}`, n, { tags: { color } });
    };
    await both(1);
    const tagsFilter = { key: 'color', cmp: 'eq' as const, val: 'red' };
    const copy = await MapCopy.open(open(t, url(2), { token }), channel, { tagsFilter });
    await both(2);
    t.strictSame(await copy.with('red2'), { red1: 1, red2: 2 });
    copy.subscription.unsubscribe();
    await both(3);
    copy.subscription.subscribe();
    await copy.with('red3');
    // With Redis, Centrifugo's removals have no tags, so they do not pass the filter.
    await remove(channel, 'red1');
    await both(4);
    t.strictSame(await copy.with('red4'), { ...differs({}, { red1: 1 }), red2: 2, red3: 3, red4: 4 });
  });
}

t.test('Maps: a client that has missed too many changes gets the whole map, or error 112 if it prefers', async (t) => {
  const channel = 'board:behind';
  const position = await set(channel, 'first', 0);
  const copy = await MapCopy.open(client(t, 1), channel);
  const fatal = await MapCopy.open(client(t, 2), channel, { unrecoverableStrategy: 'fatal' });
  for (const { subscription } of [copy, fatal]) subscription.unsubscribe();
  await remove(channel, 'first');
  for (let i = 0; i < 3; i++) await fill(channel, 200, 'x'.repeat(500));
  // The leader purges old changes only after it has committed a snapshot.
  const socket = await raw(t);
  await until(async () => {
    await socket.call('unsubscribe', { channel });
    return (
      (await socket.outcome('subscribe', { channel, type: 1, phase: 1, recover: true, ...position })) === 'error 112'
    );
  });
  for (const { subscription } of [copy, fatal]) subscription.subscribe();
  t.match(await next(fatal.subscription, 'unsubscribed'), { code: 112 });
  await until(() => copy.syncs === 2);
  t.equal(Object.keys(copy.values).length, 200);
});

t.test('Maps: subscribers start again after a clear', async (t) => {
  const channel = 'board:clear';
  await set(channel, 'old', 1);
  const copy = await MapCopy.open(client(t, 1), channel);
  t.strictSame(await call('map_clear', { channel }), { result: {} });
  // Centrifugo's subscribers notice a clear only with the next change.
  await until(() => differs(copy.syncs > 1, true));
  await set(channel, 'new', 2);
  t.strictSame(await copy.with('new'), { new: 2 });
});

t.test(
  'Maps: the server chooses the key, and removes the key of a client that leaves or a key that expires',
  async (t) => {
    const [ann, watcher] = [client(t, 1), client(t, 2)];
    const { client: id } = await next<{ client: string }>(ann, 'connected');
    const [cursors, users, brief] = await Promise.all(
      ['cursor:1', 'user:1', 'brief:1'].map((name) => MapCopy.open(watcher, name)),
    );
    for (const channel of ['cursor:1', 'user:1'])
      await (await MapCopy.open(ann, channel)).subscription.publish('other', 1);
    t.strictSame([await cursors.with(id), await users.with('ann')], [{ [id]: 1 }, { ann: 1 }]);
    await t.rejects(users.subscription.remove('ann'), { code: 103 });
    ann.disconnect();
    await set('brief:1', 'k', 1);
    await until(() => cursors.updates.length === 2 && brief.updates.length === 2);
    t.strictSame([cursors.values, brief.values], [{}, {}]);
  },
);

t.test('Maps: a subscription token admits a client that the rules deny', async (t) => {
  await set('secret:1', 'a', 1);
  t.match(await next(new MapCopy(client(t, 1), 'secret:1').subscription, 'unsubscribed'), { code: 103 });
  const copy = await MapCopy.open(client(t, 1), 'secret:1', { token: await sign({ sub: 'ann', channel: 'secret:1' }) });
  t.strictSame(copy.values, { a: 1 });
});

t.test('Maps: client commands of the wrong type or without permission are refused', async (t) => {
  const state = { type: 1, phase: 2 };
  const write = { type: 1, channel: 'open:raw', key: 'k', data: 1 };
  const socket = await raw(t);
  t.equal(await socket.outcome('publish', write), 'error 103', 'a write before the subscribe');
  for (const channel of ['open:raw', 'board:raw']) await socket.outcome('subscribe', { ...state, channel });
  for (const [method, request, expected] of [
    ['publish', write, 'ok'],
    ['subscribe', { ...state, channel: 'open:raw' }, 'error 105'],
    ['subscribe', { channel: 'board:1' }, 'error 103'],
    ['subscribe', { ...state, channel: 'chat:1' }, 'error 103'],
    ['subscribe', { type: 2, phase: 2, channel: 'board:2' }, differs('error 108', 'error 103')],
    ['subscribe', { ...state, channel: 'board:3', asc: true }, differs('error 108', 'ok')],
    ['subscribe', { ...state, channel: 'board:4', cursor: 'k' }, differs('error 107', 'error 103')],
    ['subscribe', { type: 1, phase: 1, channel: 'board:5' }, differs('error 107', 'error 103')],
    ['subscribe', { type: 1, phase: 1, channel: 'board:6', recover: true, epoch: 'x', offset: 5 }, 'error 112'],
    ['subscribe', { ...state, channel: 'board:7', tf: { cmp: 'like' } }, 'error 107'],
    ['publish', { ...write, channel: 'board:raw' }, 'error 103'],
    ['publish', { ...write, channel: 'board:raw', removed: true }, 'error 103'],
    ['publish', { ...write, channel: 'chat:1' }, 'error 103'],
    ['publish', { channel: 'open:raw', data: 1 }, 'error 103'],
    ['publish', { ...write, key: '' }, 'error 107'],
    ['publish', { ...write, key: 'k'.repeat(256) }, differs('error 107', 'ok')],
    ['publish', { ...write, data: undefined }, differs('error 107', 'ok')],
    ['history', { channel: 'open:raw' }, 'error 108'],
  ] as const)
    t.equal(await socket.outcome(method, request), expected, `${method} ${JSON.stringify(request).slice(0, 90)}`);
});

t.test('Map API: conditions, versions and idempotency keys suppress writes', async (t) => {
  const channel = 'board:conditions';
  const reason = async (key: string, more: object) => (await set(channel, key, 1, more)).suppress_reason;
  t.equal(await reason('a', { key_mode: 'if_exists' }), 'key_not_found');
  t.equal(await reason('a', { key_mode: 'if_new' }), undefined);
  t.equal(await reason('a', { key_mode: 'if_new' }), 'key_exists');
  t.equal(await reason('a', { key_mode: 'if_exists', version: 5 }), undefined);
  t.equal(await reason('a', { version: 5 }), 'version');
  t.equal(await reason('a', { version: 1, version_epoch: 'second' }), undefined);
  const first = await set(channel, 'b', 1, { idempotency_key: 'once' });
  t.strictSame(await set(channel, 'b', 2, { idempotency_key: 'once' }), {
    ...first,
    suppressed: true,
    suppress_reason: 'idempotency',
  });
  t.match(await remove(channel, 'absent'), { suppressed: true, suppress_reason: 'key_not_found' });
  const unchanged = { if_unchanged_since: first };
  t.equal(await reason('b', unchanged), undefined);
  t.equal(await reason('b', unchanged), differs('key_changed', undefined));
  const removal = await call('map_remove', { channel, key: 'b', ...unchanged });
  t.equal(removal.result.suppress_reason, differs('key_changed', undefined));
  const large = async (version: string) =>
    (await call('map_publish', `{"channel":"${channel}","key":"c","data":1,"version":${version}}`)).result
      .suppress_reason;
  t.equal(await large('1790000000000000000'), undefined);
  // Centrifugo's Redis script compares versions as floating-point numbers.
  t.equal(await large('1790000000000000001'), differs(undefined, 'version'));
});

t.test('Map API: reads return one key, pages, the position or the number of keys', async (t) => {
  const channel = 'board:reads';
  for (const key of ['c', 'a']) await set(channel, key, key);
  const position = await set(channel, 'b', { n: 1 }, { tags: { color: 'red' } });
  const one = await read(channel, { key: 'b', limit: 0 });
  t.strictSame(keysOf(one), ['b']);
  t.match(one, {
    ...position,
    entries: [{ data: { n: 1 }, tags: { color: 'red' }, offset: position.offset, time: Number }],
  });
  t.strictSame(keysOf(await read(channel, { key: 'absent' })), []);
  t.strictSame(keysOf(await read(channel, { limit: 0 })), []);
  const paged: string[] = [];
  for (let cursor = ''; cursor !== undefined;) {
    const page = await read(channel, { limit: 2, cursor });
    paged.push(...keysOf(page));
    cursor = page.cursor;
  }
  t.strictSame(differs(paged, paged.toSorted()), ['a', 'b', 'c']);
  t.strictSame(await call('map_stats', { channel }), { result: { num_keys: 3 } });
});

t.test('Map API: calls of the wrong type and unsupported fields are refused', async (t) => {
  const write = { channel: 'board:refused', key: 'k', data: 1 };
  const methods = ['map_publish', 'map_remove', 'map_read_state', 'map_stats', 'map_clear'];
  const cases: (readonly [string, object, number | undefined])[] = [
    ...methods.map((method) => [method, { channel: 'chat:1' }, 107] as const),
    ...methods.map((method) => [method, { channel: '' }, 107] as const),
    ['map_publish', { channel: 'chat:1' }, 107],
    ['map_publish', { key: '' }, 107],
    ['map_remove', { key: '' }, 107],
    ['map_publish', { key_mode: 'sometimes' }, 107],
    ['map_publish', { b64data: '%' }, 107],
    ['publish', {}, 107],
    ['history', {}, differs(107, 108)],
    ['history_remove', {}, differs(107, 108)],
    ['subscribe', { user: 'ann' }, differs(108, undefined)],
    ['map_publish', { data: undefined }, differs(107, undefined)],
    ['map_publish', { version_epoch: 'a' }, differs(107, undefined)],
    ['map_publish', { score: 1 }, differs(108, undefined)],
    ['map_publish', { stream_data: 1 }, differs(108, undefined)],
    ['map_publish', { b64stream_data: 'AA==' }, differs(108, undefined)],
    ['map_read_state', { asc: true }, differs(108, undefined)],
    ['map_read_state', { revision_offset: 1, revision_epoch: 'x' }, differs(108, 112)],
    ['map_read_stream', {}, differs(108, undefined)],
  ];
  for (const [method, fields, code] of cases)
    t.equal((await call(method, { ...write, ...fields })).error?.code, code, `${method} ${JSON.stringify(fields)}`);
});
