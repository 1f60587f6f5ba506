import t from 'tap';
import type { Consumer } from '../../../src/api/queue/consumer.js';
import { Queue, type QueueLimits } from '../../../src/api/queue/queue.js';
import fc from '../../support/property.js';
import { live } from '../live.js';

/** Creates a queue with a fake clock. `turn` runs the deferred work. */
function local(limits: Partial<QueueLimits> = {}) {
  const due: (() => void)[] = [];
  const clock = { time: 0, now: () => clock.time, defer: (fn: () => void) => void due.push(fn) };
  const drops: string[] = [];
  const meter = { count: (_: string, __?: number, label = '') => void drops.push(label), observe() {} };
  const log = { debug() {}, info() {}, warn() {}, error() {} };
  const queue = new Queue('node-1', { topicSize: 2000, maxTopics: 100, maxBytes: 1e9, ...limits }, clock, {
    log,
    meter,
  });
  const turn = () => {
    for (const fn of due.splice(0)) fn();
  };
  return { queue, turn, clock, drops };
}

/** A consumer whose socket accepts `room` bytes. The rest stays buffered until `drain`. */
class FakeConsumer implements Consumer {
  readonly got: number[] = [];
  /** Acknowledgment numbers, keyed by value. */
  readonly numbers = new Map<number, number>();
  readonly again: number[] = [];
  private waiting = 0;
  constructor(private room = Number.POSITIVE_INFINITY) {}
  buffered(): number {
    return this.waiting;
  }
  writeEvents(events: readonly string[]): void {
    for (const event of events) {
      const { d, q, r } = JSON.parse(event).p;
      this.got.push(d);
      if (q !== undefined) this.numbers.set(d, q);
      if (r) this.again.push(d);
      const bytes = Buffer.byteLength(event) + 2;
      const taken = Math.min(this.room, bytes);
      this.room -= taken;
      this.waiting += bytes - taken;
    }
  }
  drain(bytes: number): void {
    this.waiting = Math.max(0, this.waiting - bytes);
  }
}

const push = (queue: Queue, topic: string, ...values: number[]) => {
  for (const value of values) queue.push(topic, '77', String(value));
};

t.test('Queue: delivers values in the event format that CONNMIX clients expect', async (t) => {
  const { queue, socket } = await live(t);
  const client = await socket();
  t.equal(await client.request({ m: 'queue.pop', p: { t: ['login'] }, i: 1 }), '{"E":null,"r":{"s":true},"i":1}');
  t.strictSame(queue.push('login', '6442450944000000001', '{"user":"ann"}'), { ok: true, length: 1 });
  t.equal(
    await client.next(),
    '{"e":"queue.pop","p":{"n":"node-1","c":"6442450944000000001","t":"login","d":{"user":"ann"}},"id":null}',
  );
});

t.test('Queue: delivers earlier values to the first consumer, in order', async (t) => {
  const { queue, turn } = local();
  push(queue, 'a', 1, 2, 3);
  turn();
  const first = new FakeConsumer();
  queue.consume(first, ['a']);
  turn();
  t.strictSame(first.got, [1, 2, 3]);
  t.equal(queue.depths().get('a'), 0);
});

t.test('Queue: distributes a topic among its consumers in round-robin order', async (t) => {
  const { queue, turn } = local();
  const both = [new FakeConsumer(), new FakeConsumer()];
  for (const consumer of both) queue.consume(consumer, ['a']);
  for (let value = 0; value < 6; value++) {
    push(queue, 'a', value);
    turn();
  }
  t.strictSame(
    both.map((consumer) => consumer.got),
    [
      [0, 2, 4],
      [1, 3, 5],
    ],
  );
});

t.test('Queue: a consumer can consume several topics', async (t) => {
  const { queue, turn } = local();
  const one = new FakeConsumer();
  queue.consume(one, ['a', 'b']);
  push(queue, 'a', 1);
  push(queue, 'b', 2);
  push(queue, 'c', 3);
  turn();
  t.strictSame(one.got, [1, 2]);
});

t.test('Queue: requeues unsent values once and in order when a consumer disconnects', async (t) => {
  const { queue, turn } = local();
  const slow = new FakeConsumer(150);
  queue.consume(slow, ['a']);
  push(queue, 'a', 1, 2, 3, 4, 5);
  turn();
  t.strictSame(slow.got, [1, 2, 3, 4, 5], 'all values are written, although only two leave the buffer');
  push(queue, 'a', 6);
  turn();
  t.equal(queue.depths().get('a'), 1, 'stops delivering while the buffer is not empty');
  const other = new FakeConsumer();
  queue.consume(other, ['a']);
  turn();
  t.strictSame(other.got, [6]);
  queue.gone(slow);
  turn();
  t.strictSame(other.got, [6, 3, 4, 5]);
});

t.test('Queue: requeues unsent values when a consumer cancels and then disconnects', async (t) => {
  const { queue, turn } = local();
  const slow = new FakeConsumer(150);
  queue.consume(slow, ['a']);
  push(queue, 'a', 1, 2, 3, 4, 5);
  turn();
  t.ok(queue.cancel(slow));
  t.notOk(queue.cancel(slow), 'a second cancel fails');
  t.equal(queue.consume(slow, ['b']), null, 'the consumer can start again');
  t.ok(queue.cancel(slow));
  queue.gone(slow);
  const other = new FakeConsumer();
  queue.consume(other, ['a']);
  turn();
  t.strictSame(other.got, [3, 4, 5]);
});

t.test('Queue: resumes delivery when the send buffer is empty', async (t) => {
  const { queue, turn } = local();
  const slow = new FakeConsumer(10);
  queue.consume(slow, ['a']);
  push(queue, 'a', 1);
  turn();
  push(queue, 'a', 2);
  turn();
  t.strictSame(slow.got, [1]);
  slow.drain(5);
  queue.drained(slow);
  turn();
  t.strictSame(slow.got, [1], 'does not resume while bytes remain buffered');
  slow.drain(1000);
  queue.drained(slow);
  turn();
  t.strictSame(slow.got, [1, 2]);
});

t.test('Queue: limits unacknowledged values to the window and redelivers them after a disconnect', async (t) => {
  const { queue, turn } = local();
  const [one, other] = [new FakeConsumer(), new FakeConsumer()];
  t.equal(queue.consume(one, ['a'], 2), null);
  push(queue, 'a', 1, 2, 3, 4, 5);
  turn();
  t.strictSame(one.got, [1, 2]);
  t.equal(queue.acknowledge(one, [one.numbers.get(1)]), null);
  turn();
  t.strictSame(one.got, [1, 2, 3]);
  t.strictSame([...queue.unacknowledged()], [['a', 2]]);
  queue.gone(one);
  queue.consume(other, ['a'], 10);
  turn();
  t.strictSame(
    [other.got, other.again],
    [
      [2, 3, 4, 5],
      [2, 3],
    ],
    'redelivers in order and marks the redelivered values',
  );
  t.equal(queue.acknowledge(other, [...other.numbers.values()]), null);
  queue.gone(other);
  t.strictSame([...queue.depths().values(), ...queue.unacknowledged().values()], []);
});

t.test('Queue: skips a consumer whose window is full', async (t) => {
  const { queue, turn } = local();
  const [narrow, wide, plain] = [new FakeConsumer(), new FakeConsumer(), new FakeConsumer()];
  queue.consume(narrow, ['a'], 1);
  queue.consume(wide, ['a'], 3);
  push(queue, 'a', 1, 2, 3, 4, 5, 6);
  turn();
  t.strictSame([narrow.got, wide.got, queue.depths().get('a')], [[1], [2, 3, 4], 2]);
  queue.consume(plain, ['a']);
  turn();
  t.strictSame([plain.got, plain.numbers.size], [[5, 6], 0]);
});

t.test('Queue: a consumer can acknowledge values after it cancels', async (t) => {
  const { queue, turn } = local();
  const one = new FakeConsumer();
  queue.consume(one, ['a', 'b'], 10);
  push(queue, 'a', 1, 2);
  push(queue, 'b', 3);
  turn();
  t.ok(queue.cancel(one));
  t.equal(
    queue.acknowledge(
      one,
      [1, 3].map((value) => one.numbers.get(value)),
    ),
    null,
  );
  queue.gone(one);
  t.strictSame([...queue.depths()], [['a', 1]]);
});

t.test('Queue: reports an unknown acknowledgment number and applies the valid ones', async (t) => {
  const { queue, turn } = local();
  const one = new FakeConsumer();
  t.match(queue.acknowledge(one, [1]), {
    code: 101,
    message: 'value 1 is not awaiting acknowledgement on this connection',
  });
  queue.consume(one, ['a'], 10);
  push(queue, 'a', 1, 2);
  turn();
  t.match(queue.acknowledge(one, [77]), { code: 101, message: /value 77 is not awaiting acknowledgement/ });
  t.match(queue.acknowledge(one, [one.numbers.get(1), one.numbers.get(1)]), { code: 101 }, 'twice');
  t.strictSame([...queue.unacknowledged()], [['a', 1]]);
});

t.test('Queue: every value is acknowledged once or remains queued, for any sequence of operations', async (t) => {
  const consumer = fc.nat(2);
  const step = fc.oneof(
    fc.record({ do: fc.constant('push' as const), topic: fc.constantFrom('a', 'b') }),
    fc.record({ do: fc.constant('consume' as const), consumer, window: fc.integer({ min: 1, max: 4 }) }),
    fc.record({ do: fc.constant('acknowledge' as const), consumer, share: fc.integer({ min: 1, max: 3 }) }),
    fc.record({ do: fc.constant('cancel' as const), consumer }),
    fc.record({ do: fc.constant('gone' as const), consumer }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const { queue, turn } = local();
      const consumers = [0, 1, 2].map(() => new FakeConsumer());
      const done: number[] = [];
      let pushed = 0;
      for (const one of steps) {
        if (one.do === 'push') push(queue, one.topic, pushed++);
        else if (one.do === 'consume') queue.consume(consumers[one.consumer], ['a', 'b'], one.window);
        else if (one.do === 'cancel') queue.cancel(consumers[one.consumer]);
        else if (one.do === 'gone') {
          queue.gone(consumers[one.consumer]);
          consumers[one.consumer] = new FakeConsumer();
        } else {
          const { numbers } = consumers[one.consumer];
          for (const [value, number] of [...numbers].slice(0, one.share)) {
            numbers.delete(value);
            if (queue.acknowledge(consumers[one.consumer], [number]) !== null) return false;
            done.push(value);
          }
        }
        turn();
      }
      for (const one of consumers) queue.gone(one);
      const last = new FakeConsumer();
      queue.consume(last, ['a', 'b']);
      turn();
      const isWhole = [...done, ...last.got].sort((x, y) => x - y).join() === [...Array(pushed).keys()].join();
      return isWhole && queue.heldBytes === 0;
    }),
    { numRuns: 2000 },
  );
  t.pass('the property holds');
});

t.test('Queue: supports acknowledgment and redelivery over WebSocket', async (t) => {
  const { queue, socket } = await live(t);
  const first = await socket();
  await first.request({ m: 'queue.pop', p: { t: ['login'], k: 10 } });
  queue.push('login', '7', '"ann"');
  queue.push('login', '7', '"bob"');
  t.equal(await first.next(), '{"e":"queue.pop","p":{"n":"node-1","c":"7","t":"login","d":"ann","q":1},"id":null}');
  await first.next();
  t.equal(await first.request({ m: 'queue.ack', p: { q: 1 }, i: 5 }), '{"E":null,"r":{"s":true},"i":5}');
  t.match(JSON.parse(await first.request({ m: 'queue.ack', p: { q: [1] } })), {
    E: { c: 101, m: /value 1 is not awaiting acknowledgement/ },
  });
  first.ws.terminate();
  const second = await socket();
  await second.request({ m: 'queue.pop', p: { t: ['login'], k: 10 } });
  t.equal(
    await second.next(),
    '{"e":"queue.pop","p":{"n":"node-1","c":"7","t":"login","d":"bob","q":3,"r":true},"id":null}',
  );
});

t.test('Queue: enforces the topic size and count limits and rejects invalid topics', async (t) => {
  const { queue, drops } = local({ topicSize: 2, maxTopics: 2 });
  push(queue, 'a', 1, 2);
  t.strictSame(queue.push('a', '1', '3'), {
    ok: false,
    error: 'topic a is full: 2 values are queued (lua.queue.topicSize)',
  });
  push(queue, 'b', 1);
  t.match(queue.push('c', '1', '1'), { ok: false, error: /is limited to 2 topics/ });
  t.match(queue.push('', '1', '1'), { ok: false });
  t.strictSame(drops, ['queue_full', 'queue_topics']);
  t.match(queue.consume(new FakeConsumer(), ['c']), { code: 201 });
});

t.test('Queue: counts values against the byte limit until they are complete', async (t) => {
  const value = JSON.stringify('ä'.repeat(100));
  const probe = local().queue;
  probe.push('a', '1', value);
  const size = probe.heldBytes;
  t.ok(size > Buffer.byteLength(value), 'counts the size of the encoded event');
  const { queue, drops, turn } = local({ maxBytes: 2 * size });
  t.match([queue.push('a', '1', value), queue.push('b', '1', value)], [{ ok: true }, { ok: true }]);
  t.equal(queue.heldBytes, 2 * size);
  const full = {
    ok: false,
    error: `cannot queue ${size} bytes: ${2 * size} of ${2 * size} bytes are in use (lua.queue.maxBytes)`,
  };
  t.strictSame([queue.push('a', '1', value), queue.push('c', '1', value)], [full, full]);
  t.strictSame(drops, ['queue_bytes', 'queue_bytes']);
  t.notOk(queue.depths().has('c'), 'a rejected push creates no topic');

  const ackingConsumer = new FakeConsumer();
  queue.consume(ackingConsumer, ['a'], 5);
  turn();
  t.match(queue.push('a', '1', value), full, 'counts unacknowledged values');
  queue.acknowledge(ackingConsumer, [1, 1]);
  t.equal(queue.heldBytes, size, 'releases the bytes only once');
  const slow = new FakeConsumer(10);
  queue.consume(slow, ['b']);
  turn();
  t.equal(queue.heldBytes, size, 'counts values in a send buffer');
  slow.drain(size);
  queue.drained(slow);
  t.equal(queue.heldBytes, 0);
  t.match(queue.push('a', '1', value), { ok: true });
});

t.test('Queue: an empty topic without consumers does not count against the limit', async (t) => {
  const { queue, turn } = local({ topicSize: 2, maxTopics: 1 });
  const one = new FakeConsumer();
  push(queue, 'a', 1);
  queue.consume(one, ['a']);
  turn();
  queue.cancel(one);
  t.match(queue.push('b', '1', '1'), { ok: true });
});

t.test('Queue: reports the depth and age of each topic', async (t) => {
  const { queue, clock } = local();
  push(queue, 'a', 1);
  clock.time = 1500;
  push(queue, 'a', 2);
  t.strictSame([...queue.depths()], [['a', 2]]);
  t.strictSame([...queue.ages()], [['a', 1.5]]);
});

t.test('Queue: returns error 202 for a second pop and 203 for an unpop without a pop', async (t) => {
  const { socket, queue } = await live(t);
  const client = await socket();
  t.match(JSON.parse(await client.request({ m: 'queue.unpop', i: 1 })), { E: { c: 203 }, i: 1 });
  await client.request({ m: 'queue.pop', p: { t: ['a'] } });
  t.match(JSON.parse(await client.request({ m: 'queue.pop', p: { t: ['b'] } })), { E: { c: 202 } });
  t.equal(await client.request({ m: 'queue.unpop', i: 2 }), '{"E":null,"r":{"s":true},"i":2}');
  queue.push('a', '1', '1');
  t.match(JSON.parse(await client.request({ m: 'queue.pop', p: { t: ['a'] } })), { E: null });
  t.match(JSON.parse(await client.next()), { e: 'queue.pop', p: { d: 1 } });
  const windows = [0, -1, 1.5, 10_001, '5', true].map((k) => ({ t: ['a'], k }));
  for (const p of [{}, { t: ['\ud800'] }, { t: 'a' }, { t: [1] }, ...windows])
    t.match(await client.request({ m: 'queue.pop', p }), '{"E":{"c":101');
  for (const q of ['1', null, undefined, {}, 1.5, [1, '1']])
    t.match(JSON.parse(await client.request({ m: 'queue.ack', p: { q } })), { E: { c: 101, m: /sequence number/ } });
});

t.test('Queue: redelivers unsent values after a stalled WebSocket connection is reset', async (t) => {
  const { socket, queue } = await live(t, { queue: { topicSize: 500, maxTopics: 10 } });
  const stuck = await socket();
  await stuck.request({ m: 'queue.pop', p: { t: ['a'] } });
  stuck.ws.pause();
  const value = JSON.stringify('x'.repeat(100_000));
  for (let i = 0; i < 400; i++) queue.push('a', String(i), value);
  for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
  const waiting = queue.depths().get('a') ?? 0;
  t.ok(waiting > 100, `${waiting} wait`);
  stuck.ws.terminate();
  const next = await socket();
  await next.request({ m: 'queue.pop', p: { t: ['a'] } });
  const got = new Set<string>();
  while (!got.has('399')) got.add(JSON.parse(await next.next()).p.c);
  t.ok(got.size >= waiting, `${got.size} arrived`);
  const first = Math.min(...[...got].map(Number));
  t.equal(got.size, 400 - first, 'no value is skipped');
});
