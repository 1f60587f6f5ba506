/** Tests how workers pass queue messages to each other, and what happens when a worker fails. */
import t from 'tap';
import type { Consumer } from '../../../src/api/queue/consumer.js';
import { Queue } from '../../../src/api/queue/queue.js';
import { type QueueSiblings, shareQueue } from '../../../src/api/queue/worker-sharing.js';

type MessageHandler = (from: string, body: unknown) => void;

/** Creates workers that exchange JSON messages through an ordered in-memory list. */
function machine(...keys: string[]) {
  const due: (() => void)[] = [];
  const nodes = new Map(
    keys.map((key) => [key, { ops: new Map<string, MessageHandler>(), changed: [] as (() => void)[] }]),
  );
  const queues = new Map<string, Queue>();
  const borrowers = new Map<string, ReturnType<typeof shareQueue>>();
  const meter = { count() {}, observe() {} };
  const log = { debug() {}, info() {}, warn() {}, error() {} };
  for (const key of keys) {
    const clock = { now: () => 0, defer: (fn: () => void) => void due.push(fn) };
    const queue = new Queue(key, { topicSize: 100, maxTopics: 2, maxBytes: 1e9 }, clock, { log, meter });
    const siblings: QueueSiblings = {
      others: () => [...nodes.keys()].filter((other) => other !== key).map((other) => ({ key: other })),
      onChange: (fn) => void nodes.get(key)?.changed.push(fn),
      send(to, op, body) {
        const text = JSON.stringify(body);
        due.push(() => nodes.get(to)?.ops.get(op)?.(key, JSON.parse(text)));
      },
      onMessage: (op, fn) => void nodes.get(key)?.ops.set(op, fn),
    };
    borrowers.set(key, shareQueue(queue, siblings, clock.defer));
    queues.set(key, queue);
  }
  return {
    queue: (key: string) => queues.get(key) as Queue,
    /** Returns the topics that a worker is lending. */
    lends: (key: string) => [...borrowers.get(key)!.values()].flatMap((topics) => [...topics.keys()]),
    /** Runs all pending work. */
    settle() {
      for (let fn = due.shift(); fn !== undefined; fn = due.shift()) fn();
    },
    die(key: string) {
      nodes.delete(key);
      for (const { changed } of nodes.values()) for (const fn of changed) fn();
    },
  };
}

class FakeConsumer implements Consumer {
  readonly got: number[] = [];
  readonly again: number[] = [];
  readonly numbers: number[] = [];
  buffered = () => 0;
  writeEvents(events: readonly string[]): void {
    for (const event of events) {
      const { d, q, r } = JSON.parse(event).p;
      this.got.push(d);
      if (q !== undefined) this.numbers.push(q);
      if (r) this.again.push(d);
    }
  }
}

const push = (queue: Queue, ...values: number[]) => {
  for (const value of values) queue.push('jobs', '77', String(value));
};
const waiting = (queue: Queue) => queue.depths().get('jobs') ?? 0;
const lent = (queue: Queue) => queue.unacknowledged().get('jobs') ?? 0;

t.test(
  'Queue sharing: a consumer receives and completes the values of every worker, in per-worker order',
  async (t) => {
    const { queue, settle } = machine('a', 'b', 'c');
    push(queue('b'), 1, 2, 3);
    push(queue('c'), 11, 12);
    const consumer = new FakeConsumer();
    t.equal(queue('a').consume(consumer, ['jobs']), null);
    settle();
    t.strictSame(
      consumer.got.filter((value) => value < 10),
      [1, 2, 3],
    );
    t.strictSame(
      consumer.got.filter((value) => value > 10),
      [11, 12],
    );
    push(queue('b'), 4);
    settle();
    t.equal(consumer.got.at(-1), 4);
    for (const key of ['a', 'b', 'c']) t.strictSame([waiting(queue(key)), lent(queue(key))], [0, 0], key);
  },
);

t.test('Queue sharing: borrows at most the window and forwards acknowledgments to the lender', async (t) => {
  const { queue, settle } = machine('a', 'b');
  push(queue('b'), 1, 2, 3, 4, 5);
  const consumer = new FakeConsumer();
  queue('a').consume(consumer, ['jobs'], 2);
  settle();
  t.strictSame(consumer.got, [1, 2]);
  t.strictSame([waiting(queue('b')), lent(queue('b'))], [3, 2]);
  queue('a').acknowledge(consumer, [consumer.numbers.shift()]);
  settle();
  t.strictSame(consumer.got, [1, 2, 3]);
  t.strictSame([waiting(queue('b')), lent(queue('b'))], [2, 2]);
});

t.test('Queue sharing: consumers on two workers receive each value exactly once', async (t) => {
  const { queue, settle } = machine('a', 'b');
  const consumers = [new FakeConsumer(), new FakeConsumer()];
  queue('a').consume(consumers[0], ['jobs']);
  queue('b').consume(consumers[1], ['jobs']);
  settle();
  for (let value = 0; value < 20; value++) push(queue(value % 2 === 0 ? 'a' : 'b'), value);
  settle();
  t.strictSame(
    [...consumers[0].got, ...consumers[1].got].sort((a, b) => a - b),
    Array.from({ length: 20 }, (_, i) => i),
  );
  for (const { got } of consumers) t.ok(got.length > 0);
  for (const key of ['a', 'b']) t.strictSame([waiting(queue(key)), lent(queue(key))], [0, 0]);
});

t.test('Queue sharing: returns incomplete values to the lender for redelivery', async (t) => {
  const { queue, settle } = machine('a', 'b');
  push(queue('b'), 1, 2, 3);
  const lazy = new FakeConsumer();
  queue('a').consume(lazy, ['jobs'], 2);
  settle();
  queue('a').gone(lazy);
  settle();
  t.strictSame([waiting(queue('b')), lent(queue('b'))], [3, 0]);
  t.equal(waiting(queue('a')), 0);
  const next = new FakeConsumer();
  queue('b').consume(next, ['jobs'], 10);
  settle();
  t.strictSame(next.got, [1, 2, 3]);
  t.strictSame(next.again, [1, 2], 'marks the redelivered values');
});

t.test('Queue sharing: requeues values if the borrower dies and keeps them if the lender dies', async (t) => {
  const { queue, settle, die } = machine('a', 'b', 'c');
  push(queue('b'), 1, 2);
  queue('a').consume(new FakeConsumer(), ['jobs'], 10);
  settle();
  t.equal(lent(queue('b')), 2);
  die('a');
  const consumer = new FakeConsumer();
  queue('c').consume(consumer, ['jobs'], 10);
  settle();
  t.strictSame(
    [consumer.got, consumer.again],
    [
      [1, 2],
      [1, 2],
    ],
  );
  die('b');
  settle();
  t.equal(queue('c').acknowledge(consumer, consumer.numbers), null);
});

t.test('Queue sharing: a remote consumer can create topics beyond the local limit', async (t) => {
  const { queue, settle } = machine('a', 'b');
  queue('b').push('one', '77', '1');
  queue('b').push('two', '77', '1');
  const consumer = new FakeConsumer();
  queue('a').consume(consumer, ['jobs', 'one']);
  settle();
  t.strictSame(consumer.got, [1]);
  push(queue('b'), 5);
  settle();
  t.strictSame(consumer.got, [1, 5]);
});

t.test('Queue sharing: the lender keeps no state for topics that are no longer used', async (t) => {
  const { queue, lends, settle } = machine('a', 'b');
  for (let i = 0; i < 50; i++) {
    const consumer = new FakeConsumer();
    queue('a').consume(consumer, [`t${i}`], 10);
    queue('b').push(`t${i}`, '77', '1');
    settle();
    t.strictSame([consumer.got, lends('b')], [[1], [`t${i}`]]);
    queue('a').cancel(consumer);
    settle();
    t.strictSame(lends('b'), [`t${i}`], 'keeps the borrower while a value is outstanding');
    queue('a').acknowledge(consumer, consumer.numbers);
    settle();
    t.strictSame(lends('b'), []);
  }
  const last = new FakeConsumer();
  queue('a').consume(last, ['jobs'], 10);
  push(queue('b'), 1);
  settle();
  queue('a').cancel(last);
  settle();
  queue('a').gone(last);
  settle();
  t.strictSame([waiting(queue('b')), lends('b')], [1, []], 'removes the borrower after its values are returned');
});
