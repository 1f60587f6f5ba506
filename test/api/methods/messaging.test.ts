/** Tests the methods that publish, read channels and address connections, in both versions and without a socket. */
import t from 'tap';
import { WEBSOCKET_METHODS } from '../../../src/api/v1/websocket.js';
import { inProcess } from '../in-process.js';

const client = '6442450944000000001';
const texts = ({ published }) => published.map(({ data }) => Buffer.from(data).toString());

t.test('Payloads: any JSON value is delivered as written, also inside a batch', async (t) => {
  const { call, mesh } = inProcess();
  const values = ['{"id": 18446744073709551616}', '1.50', 'null', '[ "a" ]', 'false'];
  for (const value of values) {
    await call('publish', `{"channel":"a","data":${value}}`);
    await call('broadcast', `{"channels":["a"],"data":${value}}`);
    await call(
      'batch',
      `{"publishes":[{"channel":"a","data":"first"},{"exclude":null,"data":${value},"channel":"a"}]}`,
    );
    await call('connections.send', `{"client":"${client}","data":${value}}`);
  }
  t.strictSame(
    texts(mesh),
    values.flatMap((value) => [value, value, 'first', value]),
  );
  t.strictSame(
    mesh.sent.map(({ text }) => text),
    values,
  );
  await call('publish', { channel: 'a', data: null, base64: '/w==' });
  t.match(mesh.published.at(-1), { binary: true, data: Buffer.from([255]) });
});

t.test('Validation: an error names the field, and nothing is published', async (t) => {
  const { call, mesh } = inProcess();
  const good = { channel: 'a', data: 'x' };
  for (const [method, params, field, message] of [
    ['publish', { chanel: 'a', data: 1 }, 'chanel', /^unknown field "chanel"; did you mean "channel"\?$/],
    ['publish', { data: 1 }, 'channel', /^channel is required$/],
    ['publish', { channel: 'a' }, 'data', /^data is required$/],
    ['publish', { ...good, channel: 'a b' }, 'channel', /white space/],
    ['publish', { ...good, data: '\ud800' }, 'data', /unpaired surrogate/],
    ['publish', { ...good, base64: 'AA==' }, 'base64', /cannot be combined/],
    ['publish', { channel: 'a', base64: '!' }, 'base64', /base64/],
    ['publish', { ...good, idempotencyKey: '' }, 'idempotencyKey', /1 to 255 bytes/],
    ['publish', { ...good, exclude: 7 }, 'exclude', /decimal string/],
    ['publish', { ...good, ifPosition: '-1' }, 'ifPosition', /last message/],
    ['publish', { ...good, wait: 'no' }, 'wait', /true or false/],
    ['broadcast', { channels: ['a'], data: 1, ifPosition: '0' }, 'ifPosition', /unknown field/],
    ['broadcast', { channels: ['a', ''], data: 1 }, 'channels', /must not be empty/],
    ['batch', { publishes: [] }, 'publishes', /1 to 1000 publishes/],
    ['batch', { publishes: Array(1001).fill(good) }, 'publishes', /1 to 1000 publishes, not a list of length 1001/],
    ['batch', { publishes: [good, 7] }, 'publishes.1', /expected an object/],
    ['batch', { publishes: [good, { channel: 'a' }] }, 'publishes.1.data', /is required/],
    [
      'batch',
      { publishes: [good, { ...good, wiat: true }] },
      'publishes.1.wiat',
      /in publishes.1; did you mean "wait"/,
    ],
    ['connections.send', { client: 7, data: 1 }, 'client', /as a string/],
    ['connections.setContext', { client, context: [1] }, 'context', /must be an object/],
    ['connections.setContextValue', { client, key: 'k', value: 2 ** 60 }, 'value', /send it as a string/],
    ['connections.disconnect', { client, code: 1005 }, 'code', /close code/],
    ['connections.close', { node: 'node-1' }, undefined, /a filter is required/],
    ['history', { channel: 'a', limit: 10_001 }, 'limit', /0 to 10000/],
    ['consumers.release', { channel: 'a', consumer: 'w' }, undefined, /either leases or positions/],
    ['nodes.list', { cursor: 'x' }, 'cursor', /nextCursor of the previous page/],
  ]) {
    const { error } = await call(method, params);
    t.match(error, { code: 'invalid_argument', message, retry: false }, `${method} ${field}`);
    t.equal(error.field, field);
  }
  t.strictSame([mesh.published, mesh.sent, mesh.calls], [[], [], []]);
});

t.test('publish: returns a receipt, and waits unless it may skip that', async (t) => {
  const { call, mesh } = inProcess();
  mesh.result = {
    kind: 'duplicate',
    success: 3,
    fail: 1,
    unconfirmed: ['node-2'],
    position: { epoch: 'a-1', offset: 58 },
  };
  const { json } = await call('publish', { channel: 'a', data: 'x' });
  t.equal(json, '{"delivered":3,"failed":1,"unconfirmed":["node-2"],"position":"a-1:58","duplicate":true}');
  t.match(await call('publish', { channel: 'a', data: 'x', wait: false }), {
    result: { delivered: 0, position: null },
  });
  await call('publish', { channel: 'a', data: 'x', wait: false, ifPosition: '0' });
  t.strictSame(
    mesh.published.map(({ waited }) => waited),
    [true, false, true],
  );
});

t.test('broadcast and batch: a channel that fails does not affect the others', async (t) => {
  const { call, run, mesh } = inProcess();
  const publish = mesh.publish.bind(mesh);
  mesh.publish = (message, ...rest) =>
    message.channel === 'b' ? { reason: 'not_ready', text: 'waiting' } : publish(message, ...rest);
  const failure = {
    channel: 'b',
    error: { code: 'not_ready', message: 'waiting', retry: true, retryAfterSeconds: 1, executed: false },
  };
  const success = (channel) => ({
    channel,
    delivered: 0,
    failed: 0,
    unconfirmed: [],
    position: null,
    duplicate: false,
  });
  const results = [success('a'), failure, success('c')];
  t.strictSame((await call('broadcast', { channels: ['a', 'b', 'c', 'a'], data: 1 })).result, { results });
  t.strictSame((await call('batch', { publishes: [...'abc'].map((channel) => ({ channel, data: 1 })) })).result, {
    results,
  });

  mesh.published.length = 0;
  const { error } = await run(WEBSOCKET_METHODS.get('mesh.broadcast'), { c: [...'abc'], d: 'x' });
  t.match(
    error,
    { code: 'not_ready', message: 'waiting; the message was published to 1 of 3 channels' },
    'version 1 stops',
  );
  t.equal(mesh.published.length, 1);
});

t.test('Version 1: its publish calls honor idempotencyKey and ifPosition', async (t) => {
  const { run, mesh } = inProcess();
  const [publish, broadcast] = ['mesh.publish', 'mesh.broadcast'].map((name) => WEBSOCKET_METHODS.get(name));
  await run(publish, { c: 'a', d: 'x', idempotencyKey: 'one', ifPosition: 'a-1:7' });
  await run(broadcast, { c: ['a'], d: 'x', idempotencyKey: 'two' });
  t.match(mesh.options, [{ key: 'one', ifPosition: { epoch: 'a-1', offset: 7 } }, { key: 'two' }]);
  t.match(await run(broadcast, { c: ['a'], d: 'x', ifPosition: '0' }), { error: { message: /cannot have it/ } });
  t.match(await run(publish, { c: 'a', d: 'x', k: 'one', idempotencyKey: 'two' }), {
    error: { message: /must not differ/ },
  });
  t.equal(mesh.published.length, 2);
});

t.test('history and presence: return payloads and info without changing them', async (t) => {
  const { call } = inProcess();
  const messages = [
    { data: '"hi"', asString: false, position: 'a-1:1' },
    { base64: '/w==', position: 'a-1:2' },
  ];
  t.strictSame((await call('history', { channel: 'a' })).result, { position: 'a-1:2', recovered: true, messages });
  t.match((await call('presence', { channel: 'a' })).json, '"info":{"id":12345678901234567890}},');
});

t.test('Connections: each method calls its function of the connection', async (t) => {
  const { call, mesh } = inProcess();
  for (const [method, params, name, args] of [
    ['subscribe', { channels: ['a', 'b'] }, 'subscribe', ['a', 'b']],
    ['unsubscribe', {}, 'unsubscribe', []],
    ['subscribePatterns', { patterns: ['a.*'] }, 'psubscribe', ['a.*']],
    ['unsubscribePatterns', { patterns: ['a.*'] }, 'punsubscribe', ['a.*']],
    ['setContext', { context: { a: 1 } }, 'set_context', [{ a: 1 }]],
    ['setContextValue', { key: 'a' }, 'set_context_value', ['a', null]],
    ['disconnect', { code: 4001 }, 'close', [4001, '']],
  ]) {
    t.strictSame((await call(`connections.${method}`, { client, ...params })).result, {}, method);
    t.strictSame(mesh.calls.at(-1), { clientId: client, call: name, args });
  }
});
