/** SSE on a WebSocket listener: authorization, delivery and closing. */
import { get, type IncomingMessage } from 'node:http';
import t from 'tap';
import type { ServerConfig } from '../../../src/config/schema.js';
import type { Connection } from '../../../src/core/clients/connection.js';
import type { Message, RecoveryResult, SubscribeOutcome } from '../../../src/core/message/message.js';
import { claimPort } from '../../support/ports.js';
import { until } from '../../support/until.js';
import { serving, TestAudience, turn } from '../harness.js';

/** An SSE client that accumulates the raw response text. */
class Reader {
  text = '';
  readonly ended: Promise<void>;
  private constructor(readonly response: IncomingMessage) {
    response.setEncoding('utf8').on('data', (part) => {
      this.text += part;
    });
    this.ended = new Promise((resolve) => response.once('close', resolve));
    response.on('error', () => {});
  }
  static open(port: number, query: string, headers: Record<string, string> = {}): Promise<Reader> {
    return new Promise((resolve, reject) => {
      get({ port, path: `/sse?${query}`, headers, agent: false }, (response) => resolve(new Reader(response))).on(
        'error',
        reject,
      );
    });
  }
  /** Consumes and returns the response up to and including `text`. */
  async until(text: string): Promise<string> {
    await until(() => this.text.includes(text));
    const end = this.text.indexOf(text) + text.length;
    const before = this.text.slice(0, end);
    this.text = this.text.slice(end);
    return before;
  }
}

const at = (offset: number) => ({ epoch: 'a-1', offset });
const message = (channel: string, text: string, offset?: number): Message => ({
  channel,
  data: Buffer.from(text),
  binary: false,
  ...(offset === undefined ? {} : { position: at(offset) }),
});
const subscribed = (history?: Partial<RecoveryResult>): SubscribeOutcome => ({
  ok: true,
  degraded: false,
  ...(history === undefined
    ? {}
    : { history: { position: at(9), recovered: null, reason: null, replay: [], ...history } }),
});

async function listening(t: import('tap').Test, config: Partial<ServerConfig> = {}) {
  const set = await serving(t, config);
  let answered = 0;
  /** Opens a stream and completes its subscribe calls with `outcomes`, in order. */
  const open = async (query: string, outcomes: readonly SubscribeOutcome[], headers: Record<string, string> = {}) => {
    const reading = Reader.open(set.port, query, headers);
    const calls = (await set.subscribes.first(answered + outcomes.length)).slice(answered);
    answered += outcomes.length;
    calls.forEach(([connection, , done], i) => {
      const outcome = outcomes[i];
      if (outcome.ok) connection.replay(outcome.history?.replay ?? []);
      done(outcome);
    });
    return {
      reader: await reading,
      connection: calls[0][0] as Connection,
      wishes: calls.map(([, channel, , wish]) => [channel, wish]),
    };
  };
  return { ...set, open };
}

t.test('SSE: sends missed messages, a ready event and live messages, with a position for every channel', async (t) => {
  const { listeners, open, port, counts } = await listening(t);
  const {
    reader,
    connection,
    wishes: subscribeOptions,
  } = await open(
    'channel=a&channel=b&channel=plain',
    [
      subscribed({
        position: at(7),
        recovered: true,
        replay: [message('a', 'missed', 6), message('a', 'two\nlines', 7)],
      }),
      subscribed({ position: at(3) }),
      subscribed(),
    ],
    { 'last-event-id': 'a-1:5,-,-' },
  );
  t.strictSame(subscribeOptions, [
    ['a', { since: at(5), positions: false }],
    ['b', { since: undefined, positions: false }],
    ['plain', { since: undefined, positions: false }],
  ]);
  t.match(reader.response.headers, {
    'content-type': 'text/event-stream; charset=utf-8',
    'cache-control': 'no-store, no-transform',
    'x-accel-buffering': 'no',
  });
  t.equal(
    await reader.until('data: {}\n\n'),
    'id: a-1:6,-,-\ndata: missed\n\nid: a-1:7,-,-\ndata: two\ndata: lines\n\nevent: ready\nid: a-1:7,a-1:3,-\nretry: 750\ndata: {}\n\n',
  );
  t.equal(connection.onMessage(message('b', 'live', 4)), true);
  t.equal(connection.onMessage(message('plain', 'x')), true);
  t.equal(connection.onMessage({ ...message('b', 'x', 5), binary: true }), false);
  t.equal(connection.send(Buffer.from('to one'), false), 'sent');
  const refused = 'event: refused\nid: a-1:7,a-1:5,-\ndata: {"channel":"b","reason":"binary"}\n\n';
  t.equal(
    await reader.until('to one\n\n'),
    `id: a-1:7,a-1:4,-\ndata: live\n\nid: a-1:7,a-1:4,-\ndata: x\n\n${refused}data: to one\n\n`,
  );
  t.equal(counts.get('drops_total:binary_event'), 1);
  t.equal(listeners.connection(connection.id), connection, 'the stream can be looked up by connection ID');
  t.equal(listeners.counts().get('sse'), 1);
  listeners.missed('b');
  t.match(await reader.until('\n\n'), /^event: reset\nid: .*\ndata: {"channel":"b","reason":"gap"}/);
  connection.close(4401, 'log in first');
  t.equal(await reader.until('\n\n'), 'event: close\ndata: {"code":4401,"reason":"log in first"}\n\n');
  await reader.ended;
  t.equal(listeners.count(), 0);

  const one = await open('channel=a&positions=true', [subscribed({ recovered: false, reason: 'too_old' })], {
    'last-event-id': 'a-1:1',
  });
  t.equal(
    await one.reader.until('data: {}\n\n'),
    'event: reset\nid: a-1:9\ndata: {"channel":"a","reason":"too_old"}\n\nevent: ready\nid: a-1:9\nretry: 750\ndata: {}\n\n',
  );
  one.connection.onMessage(message('a', 'x', 10));
  t.equal(await one.reader.until('\n\n'), 'id: a-1:10\ndata: <x>\n\n', 'on_publish transforms the message');
  const early = await open('channel=a', [subscribed({ position: at(0), recovered: true })], { 'last-event-id': '-20' });
  t.match(await early.reader.until('retry'), 'id: a-1:0\n', 'a relative position is replaced by an absolute one');
  const lost = await open('channel=a', [subscribed()], { 'last-event-id': 'nonsense' });
  t.match(await lost.reader.until('retry'), /^event: reset\ndata: {"channel":"a","reason":"malformed"}/);
  t.match(
    await fetch(`http://127.0.0.1:${port}/sse`).then((response) => response.text()),
    /channel parameter is required/,
  );
});

t.test('SSE: names the events of messages as the URL of each subscriber requests', async (t) => {
  const { open } = await listening(t);
  const replayed = subscribed({ position: at(1), recovered: true, replay: [message('a', 'missed', 1)] });
  const fixed = await open('channel=a&event=update', [replayed]);
  t.match(await fixed.reader.until('{}\n\n'), /^event: update\nid: a-1:1\ndata: missed\n\nevent: ready\n/);
  const named = await open('channel=a&event={channel}', [subscribed({ position: at(1) })]);
  const plain = await open('channel=a', [subscribed({ position: at(1) })]);
  await Promise.all([named, plain].map(({ reader }) => reader.until('{}\n\n')));

  const shared = message('a', 'live', 2);
  for (const { connection } of [fixed, named, plain]) connection.onMessage(shared);
  t.equal(await fixed.reader.until('\n\n'), 'event: update\nid: a-1:2\ndata: live\n\n');
  t.equal(await named.reader.until('\n\n'), 'event: a\nid: a-1:2\ndata: live\n\n');
  t.equal(await plain.reader.until('\n\n'), 'id: a-1:2\ndata: live\n\n');

  for (const { connection } of [fixed, named]) connection.send(Buffer.from('direct'), false);
  t.equal(await fixed.reader.until('\n\n'), 'event: update\ndata: direct\n\n');
  t.equal(await named.reader.until('\n\n'), 'data: direct\n\n');

  named.connection.onMessage(message('$&', 'added'));
  t.equal(await named.reader.until('\n\n'), 'event: $&\nid: a-1:2\ndata: added\n\n');
  named.connection.onMessage(message('close', 'added'));
  t.equal(await named.reader.until('\n\n'), 'id: a-1:2\ndata: added\n\n', 'an added channel cannot imitate an event');
});

t.test(
  'SSE: rejects unauthorized clients with a status, and sends only a reconnect delay on temporary failures',
  async (t) => {
    const { port, script, subscribes, counts, listeners } = await listening(t, {
      maxConnections: 1,
      origins: ['https://a.test'],
    });
    const status = (query: string, headers: object = { accept: 'text/event-stream' }) =>
      fetch(`http://127.0.0.1:${port}/sse?${query}`, { headers }).then((response) =>
        response.ok ? response.text() : response.status,
      );
    t.equal(await status('channel=secret'), 403);
    t.equal(await status('channel=a', { origin: 'https://b.test' }), 403);
    const failing = status('channel=a');
    const [[stream, , done]] = await subscribes.first(1);
    t.match(await status('channel=a'), /^retry: \d{4}\n: This server is full.*\n$/);
    t.equal(counts.get('drops_total:connection_limit'), 1);
    t.equal(await status('channel=a', { accept: '*/*' }), 503, 'a caller that is not an EventSource sees the failure');
    done({ ok: false, reason: 'timeout' });
    t.match(await failing, /^retry: \d{4}\n: Cannot subscribe: .*\n$/);
    t.equal((await script.closes.first(1))[0].connection, stream);
    t.equal(listeners.count(), 0);
    const allowed = Reader.open(port, 'channel=a', { origin: 'https://a.test' });
    (await subscribes.first(2))[1][2](subscribed());
    t.match((await allowed).response.headers, {
      'access-control-allow-origin': 'https://a.test',
      'access-control-allow-credentials': 'true',
    });
  },
);

t.test('SSE: sends heartbeat events at the requested interval until the stream ends', async (t) => {
  const { open, clock } = await listening(t);
  const { reader, connection } = await open('channel=a&heartbeatSeconds=10', [subscribed()]);
  const plain = await open('channel=a', [subscribed()]);
  await reader.until('data: {}\n\n');
  await clock.advance(9000);
  connection.onMessage(message('a', 'first'));
  t.equal(await reader.until('\n\n'), 'data: first\n\n');
  for (const ms of [1000, 10_000]) {
    await clock.advance(ms);
    t.equal(await reader.until('\n\n'), 'event: heartbeat\ndata: {}\n\n');
  }
  plain.connection.onMessage(message('a', 'last'));
  t.notMatch(await plain.reader.until('last'), /heartbeat/);
  connection.close(1000, 'done');
  await reader.ended;
  const after = t.capture(clock, 'after', clock.after);
  await clock.advance(20_000);
  t.notOk(
    after().some(({ args }) => args[0] === 10_000),
    'the timer has stopped',
  );
});

t.test('SSE: refuses an invalid heartbeatSeconds, and messages that would be named like the heartbeat', async (t) => {
  const { port, open } = await listening(t);
  const refusalOf = async (query: string) => {
    const response = await fetch(`http://127.0.0.1:${port}/sse?channel=heartbeat&${query}`);
    return `${response.status} ${await response.text()}`;
  };
  for (const value of ['', '4', '3601', '5.5', '1e1', 'true'])
    t.equal(await refusalOf(`heartbeatSeconds=${value}`), '400 heartbeatSeconds must be an integer from 5 to 3600\n');
  for (const event of ['heartbeat', '{channel}'])
    t.match(await refusalOf(`heartbeatSeconds=5&event=${event}`), /^400 heartbeatSeconds reserves the event name/);
  const { reader } = await open('channel=a&event=heartbeat', [subscribed()]);
  t.equal(reader.response.statusCode, 200, 'the name stays available without the parameter');
});

t.test('SSE: sends keep-alives, closes a slow consumer, and lets a replay exceed the buffer limit', async (t) => {
  const { open, counts, clock, listeners } = await listening(t, {
    maxBackpressureBytes: 100_000,
    slowConsumerPolicy: 'drop',
  });
  const long = 'x'.repeat(50_000);
  const { reader, connection } = await open('channel=a', [subscribed()]);
  const localSubscribers = new TestAudience('a', listeners);
  localSubscribers.join(connection);
  await reader.until('retry');
  await clock.advance(31_000);
  await reader.until('\n\n:\n');
  reader.response.pause();
  let taken = 0;
  while (localSubscribers.publish(long).success === 1) {
    taken++;
    await turn();
  }
  t.ok(taken > 2);
  t.equal(counts.get('drops_total:slow_consumer'), 1);
  reader.response.resume();
  await reader.ended;

  const replay = Array.from({ length: 400 }, (_, i) => message('a', long, i + 1));
  const back = await open('channel=a', [subscribed({ recovered: true, replay })], { 'last-event-id': '0' });
  t.equal(back.connection.onMessage(message('a', 'live', 401)), true);
  const all = await back.reader.until('data: live\n\n');
  t.equal(all.split(long).length, 401);
});

t.test('SSE: closes streams with code 1012 during a drain', async (t) => {
  const { open, listeners, port, clock } = await listening(t, { port: await claimPort() });
  const { reader } = await open('channel=a', [subscribed()]);
  const drained = listeners.drain(0);
  await reader.ended;
  await clock.advance(20);
  await drained;
  t.match(reader.text, /event: close\ndata: {"code":1012,"reason":"service restart"}/);
  await t.rejects(fetch(`http://127.0.0.1:${port}/sse?channel=a`));
});

t.test('SSE: keeps serving other clients when one disconnects with a write pending', async (t) => {
  const { open, listeners } = await listening(t);
  const { reader, connection } = await open('channel=a', [subscribed()]);
  const { reader: other, connection: stays } = await open('channel=a', [subscribed()]);
  await new Promise(setImmediate);
  // The server sees the reset in this tick, before the queued message is flushed.
  connection.onMessage(message('a', 'late'));
  reader.response.socket.resetAndDestroy();
  await until(() => listeners.count() !== 2);
  stays.onMessage(message('a', 'next'));
  t.match(await other.until('next\n\n'), /data: next/);
});

t.test('SSE: flushes all buffered messages before the close event', async (t) => {
  const { open } = await listening(t, { maxBackpressureBytes: 64_000_000 });
  const { reader, connection } = await open('channel=a', [subscribed()]);
  await reader.until('retry');
  reader.response.pause();
  const long = 'x'.repeat(1_000_000);
  for (let i = 0; i < 20; i++) {
    t.equal(connection.send(Buffer.from(long), false), 'sent');
    await turn();
  }
  connection.close(4000, 'enough');
  await turn();
  reader.response.resume();
  await reader.ended;
  t.equal(reader.text.split(long).length, 21);
  t.match(reader.text.slice(-100), /event: close\ndata: {"code":4000,"reason":"enough"}\n\n$/);
});

t.test('SSE: answers CORS preflight requests from allowed origins only', async (t) => {
  const { port } = await listening(t, { origins: ['https://a.test'] });
  const fetchFrom = (origin: string): Promise<Response> =>
    fetch(`http://127.0.0.1:${port}/sse?channel=a`, {
      method: 'OPTIONS',
      headers: { origin, 'access-control-request-headers': 'authorization,last-event-id' },
    });
  const allowed = await fetchFrom('https://a.test');
  t.equal(allowed.status, 204);
  t.equal(allowed.headers.get('access-control-allow-origin'), 'https://a.test');
  t.equal(allowed.headers.get('access-control-allow-headers'), 'authorization,last-event-id');
  t.equal((await fetchFrom('https://b.test')).status, 403);
});

t.test('SSE: errors carry CORS headers for allowed origins only', async (t) => {
  const { port } = await listening(t, { origins: ['https://a.test'], maxHeaderBytes: 1024 });
  const openStream = async (query: string, origin = 'https://a.test') => {
    const { response } = await Reader.open(port, query, { origin });
    return [response.statusCode, response.headers['access-control-allow-origin']];
  };
  t.strictSame(await openStream(''), [400, 'https://a.test']);
  t.strictSame(await openStream('channel=secret'), [403, 'https://a.test']);
  t.strictSame(await openStream(`channel=a&padding=${'x'.repeat(1024)}`), [431, 'https://a.test']);
  t.strictSame(await openStream('channel=a', 'https://b.test'), [403, undefined]);
});

t.test('SSE: a request near maxHeaderBytes is accepted again with its own event ID', async (t) => {
  const { open } = await listening(t, { maxHeaderBytes: 1024 });
  const channels = Array.from({ length: 75 }, (_, i) => `channel=c${i}`);
  const query = channels.join('&');
  const connect = async (offset: number, suffix = '', headers = {}) => {
    const outcomes = channels.map(() => subscribed({ position: at(offset) }));
    const { reader, wishes: subscribeOptions } = await open(query + suffix, outcomes, headers);
    const text = await reader.until('data: {}\n\n');
    return { text, options: subscribeOptions[74][1], id: /event: ready\nid: (.*)/.exec(text)![1] };
  };
  const { id } = await connect(123_456);
  const resumed = { since: at(123_456), positions: false };
  t.strictSame((await connect(123_456, '', { 'last-event-id': id })).options, resumed, 'in the header');
  const inUrl = await connect(123_456, `&lastEventId=${id}`);
  t.strictSame(inUrl.options, resumed, 'in the URL');
  t.equal(inUrl.id, 'too-long', 'a second copy would not fit');
  t.equal((await connect(10 ** 14)).id, 'too-long');
  const { text } = await connect(1, `&lastEventId=${id}`, { 'last-event-id': 'too-long' });
  t.equal(text.split('"reason":"id_too_long"').length - 1, 75, 'every channel is reset');
});
