/** The queues of nodes that share a port: borrowing, giving back, and what happens when one of them dies. */
import t from 'tap';
import type { Consumer } from '../../../src/api/queue/consumer.js';
import { Queue } from '../../../src/api/queue/queue.js';
import { type QueueSiblings, shareQueue } from '../../../src/api/queue/worker-sharing.js';

type Told = (from: string, body: unknown) => void;

/** Nodes that tell each other through a list, delivered as JSON, in order. */
function machine(...keys: string[]) {
  const due: (() => void)[] = [];
  const nodes = new Map(keys.map((key) => [key, { ops: new Map<string, Told>(), changed: [] as (() => void)[] }]));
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
      tell(to, op, body) {
        const text = JSON.stringify(body);
        due.push(() => nodes.get(to)?.ops.get(op)?.(key, JSON.parse(text)));
      },
      onTold: (op, fn) => void nodes.get(key)?.ops.set(op, fn),
    };
    borrowers.set(key, shareQueue(queue, siblings, clock.defer));
    queues.set(key, queue);
  }
  return {
    queue: (key: string) => queues.get(key) as Queue,
    /** Topics of which that node lends values. */
    lends: (key: string) => [...borrowers.get(key)!.values()].flatMap((topics) => [...topics.keys()]),
    /** Until nothing more happens. */
    settle() {
      for (let fn = due.shift(); fn !== undefined; fn = due.shift()) fn();
    },
    die(key: string) {
      nodes.delete(key);
      for (const { changed } of nodes.values()) for (const fn of changed) fn();
    },
  };
}

class Taker implements Consumer {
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

t.test('a consumer of one node gets the values of all, in the order of each, and they are done with', async (t) => {
  const { queue, settle } = machine('a', 'b', 'c');
  push(queue('b'), 1, 2, 3);
  push(queue('c'), 11, 12);
  const taker = new Taker();
  t.equal(queue('a').consume(taker, ['jobs']), null);
  settle();
  t.same(
    taker.got.filter((value) => value < 10),
    [1, 2, 3],
  );
  t.same(
    taker.got.filter((value) => value > 10),
    [11, 12],
  );
  push(queue('b'), 4);
  settle();
  t.equal(taker.got.at(-1), 4);
  for (const key of ['a', 'b', 'c']) t.same([waiting(queue(key)), lent(queue(key))], [0, 0], key);
});

t.test('nobody borrows more than its consumers may have, and an acknowledgement is the lender’s, too', async (t) => {
  const { queue, settle } = machine('a', 'b');
  push(queue('b'), 1, 2, 3, 4, 5);
  const taker = new Taker();
  queue('a').consume(taker, ['jobs'], 2);
  settle();
  t.same(taker.got, [1, 2]);
  t.same([waiting(queue('b')), lent(queue('b'))], [3, 2]);
  queue('a').acknowledge(taker, taker.numbers.shift());
  settle();
  t.same(taker.got, [1, 2, 3]);
  t.same([waiting(queue('b')), lent(queue('b'))], [2, 2]);
});

t.test('consumers of both nodes share, and no value goes in circles', async (t) => {
  const { queue, settle } = machine('a', 'b');
  const takers = [new Taker(), new Taker()];
  queue('a').consume(takers[0], ['jobs']);
  queue('b').consume(takers[1], ['jobs']);
  settle();
  for (let value = 0; value < 20; value++) push(queue(value % 2 === 0 ? 'a' : 'b'), value);
  settle();
  t.same(
    [...takers[0].got, ...takers[1].got].sort((a, b) => a - b),
    Array.from({ length: 20 }, (_, i) => i),
  );
  for (const { got } of takers) t.ok(got.length > 0);
  for (const key of ['a', 'b']) t.same([waiting(queue(key)), lent(queue(key))], [0, 0]);
});

t.test(
  'what a consumer had and did not finish goes back to the node that lent it, and from there to another',
  async (t) => {
    const { queue, settle } = machine('a', 'b');
    push(queue('b'), 1, 2, 3);
    const lazy = new Taker();
    queue('a').consume(lazy, ['jobs'], 2);
    settle();
    queue('a').gone(lazy);
    settle();
    t.same([waiting(queue('b')), lent(queue('b'))], [3, 0]);
    t.equal(waiting(queue('a')), 0);
    const next = new Taker();
    queue('b').consume(next, ['jobs'], 10);
    settle();
    t.same(next.got, [1, 2, 3]);
    t.same(next.again, [1, 2], 'which somebody had before');
  },
);

t.test(
  'a node that dies with borrowed values leaves them to the others; one that lent them leaves them where they are',
  async (t) => {
    const { queue, settle, die } = machine('a', 'b', 'c');
    push(queue('b'), 1, 2);
    queue('a').consume(new Taker(), ['jobs'], 10);
    settle();
    t.equal(lent(queue('b')), 2);
    die('a');
    const taker = new Taker();
    queue('c').consume(taker, ['jobs'], 10);
    settle();
    t.same(
      [taker.got, taker.again],
      [
        [1, 2],
        [1, 2],
      ],
    );
    die('b');
    settle();
    t.equal(queue('c').acknowledge(taker, taker.numbers), null);
  },
);

t.test('a consumer of another node opens topics beyond the bound of this one', async (t) => {
  const { queue, settle } = machine('a', 'b');
  queue('b').push('one', '77', '1');
  queue('b').push('two', '77', '1');
  const taker = new Taker();
  queue('a').consume(taker, ['jobs', 'one']);
  settle();
  t.same(taker.got, [1]);
  push(queue('b'), 5);
  settle();
  t.same(taker.got, [1, 5]);
});

t.test('of topics that come and go nothing stays with who has lent their values', async (t) => {
  const { queue, lends, settle } = machine('a', 'b');
  for (let i = 0; i < 50; i++) {
    const taker = new Taker();
    queue('a').consume(taker, [`t${i}`], 10);
    queue('b').push(`t${i}`, '77', '1');
    settle();
    t.same([taker.got, lends('b')], [[1], [`t${i}`]]);
    queue('a').cancel(taker);
    settle();
    t.same(lends('b'), [`t${i}`], 'it is not done with');
    queue('a').acknowledge(taker, taker.numbers);
    settle();
    t.same(lends('b'), []);
  }
  const last = new Taker();
  queue('a').consume(last, ['jobs'], 10);
  push(queue('b'), 1);
  settle();
  queue('a').cancel(last);
  settle();
  queue('a').gone(last);
  settle();
  t.same([waiting(queue('b')), lends('b')], [1, []], 'nor of what comes back');
});
