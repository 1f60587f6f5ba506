/**
 * The queues of the nodes that share a port (`--workers`). A consumer reaches one of these nodes and is to get what all of them
 * hold. So each node tells the others how many values of each topic its consumers would take. The others lend it that many, and
 * are told when a value is done with or no consumer is left. When a node dies, the others still have the values that it
 * borrowed, and give them to the next.
 */

import type { Consumer, Lender, Value } from './consumer.js';
import type { Queue } from './queue.js';

/** What this asks of the other nodes; `body` is JSON, what is told to one arrives in order. */
export interface QueueSiblings {
  others(): readonly { readonly key: string }[];
  onChange(fn: () => void): void;
  tell(key: string, op: string, body: unknown): void;
  onTold(op: string, fn: (from: string, body: unknown) => void): void;
}

/** So many values are lent for a consumer that takes all there is: done with once they are written, they are few at a time. */
const UNLIMITED = 64;

interface Want {
  readonly topic: string;
  readonly window: number;
}
interface Lent {
  readonly topic: string;
  readonly values: readonly Value[];
}
interface Settled {
  readonly topic: string;
  readonly done: readonly number[];
  readonly back: readonly (readonly [number: number, again: boolean])[];
}

/** By the key of a node, then by topic. */
type Borrowers = ReadonlyMap<string, ReadonlyMap<string, Consumer>>;

/** Returns whom values of which topic are lent to. */
export function shareQueue(queue: Queue, siblings: QueueSiblings, defer: (fn: () => void) => void): Borrowers {
  tellDemand(siblings, queue, defer);
  borrowFrom(siblings, queue, defer);
  return lendTo(siblings, queue);
}

/** Tells the others how many values of which topic the consumers of this node would take, whenever that changes. */
function tellDemand(siblings: QueueSiblings, queue: Queue, defer: (fn: () => void) => void): void {
  /** What each of the others was told last, by topic. */
  let told = new Map<string, ReadonlyMap<string, number>>();
  let comparing = false;
  const compare = () => {
    comparing = false;
    const wanted = queue.demand(UNLIMITED);
    const before = told;
    told = new Map(siblings.others().map(({ key }) => [key, wanted]));
    for (const key of told.keys()) {
      const last = before.get(key) ?? new Map<string, number>();
      for (const topic of new Set([...last.keys(), ...wanted.keys()])) {
        const window = wanted.get(topic) ?? 0;
        if (window !== (last.get(topic) ?? 0)) siblings.tell(key, 'queue.want', { topic, window } satisfies Want);
      }
    }
  };
  const compareSoon = () => {
    if (!comparing) defer(compare);
    comparing = true;
  };
  queue.demandChanged = compareSoon;
  siblings.onChange(compareSoon);
}

/** Takes values that others lend for the consumers of this node, and tells them what became of each. */
function borrowFrom(siblings: QueueSiblings, queue: Queue, defer: (fn: () => void) => void): void {
  const settling = new Map<string, Map<string, { done: number[]; back: [number, boolean][] }>>();
  const settle = (key: string, topic: string) => {
    if (settling.size === 0) {
      defer(() => {
        for (const [to, topics] of settling) {
          for (const [name, which] of topics)
            siblings.tell(to, 'queue.settle', { topic: name, ...which } satisfies Settled);
        }
        settling.clear();
      });
    }
    const topics = settling.get(key) ?? new Map();
    settling.set(key, topics);
    const which = topics.get(topic) ?? { done: [], back: [] };
    topics.set(topic, which);
    return which as { done: number[]; back: [number, boolean][] };
  };
  siblings.onTold('queue.lend', (from, body) => {
    const { topic, values } = body as Lent;
    for (const value of values) {
      const lender: Lender = {
        done: () => void settle(from, topic).done.push(value.number),
        back: (again) => void settle(from, topic).back.push([value.number, again]),
      };
      if (!queue.borrow(topic, value, lender)) lender.back(value.again);
    }
  });
}

/** Lends this node's values to others that have consumers for them. */
function lendTo(siblings: QueueSiblings, queue: Queue): Borrowers {
  const borrowers = new Map<string, Map<string, Consumer>>();
  const borrower = (key: string, topic: string): Consumer => {
    const topics = borrowers.get(key) ?? new Map<string, Consumer>();
    borrowers.set(key, topics);
    const known = topics.get(topic);
    if (known !== undefined) return known;
    const made: Consumer = {
      buffered: () => 0,
      writeEvents: () => undefined,
      borrow: (values) => siblings.tell(key, 'queue.lend', { topic, values } satisfies Lent),
    };
    topics.set(topic, made);
    return made;
  };
  /** Topics may have ever new names. */
  const forgetIdle = (key: string, topic: string): void => {
    const topics = borrowers.get(key);
    const consumer = topics?.get(topic);
    if (consumer !== undefined && !queue.remembers(consumer)) topics!.delete(topic);
  };
  siblings.onTold('queue.want', (from, body) => {
    const { topic, window } = body as Want;
    queue.lend(borrower(from, topic), topic, window);
    forgetIdle(from, topic);
  });
  siblings.onTold('queue.settle', (from, body) => {
    const { topic, done, back } = body as Settled;
    const consumer = borrower(from, topic);
    queue.acknowledge(consumer, done);
    queue.returned(consumer, back);
    forgetIdle(from, topic);
  });
  siblings.onChange(() => {
    const here = new Set(siblings.others().map(({ key }) => key));
    for (const [key, topics] of borrowers) {
      if (here.has(key)) continue;
      borrowers.delete(key);
      for (const consumer of topics.values()) queue.gone(consumer);
    }
  });
  return borrowers;
}
