/**
 * The node's bounded in-memory queue. Lua pushes values with `mix.queue.push`, and backends consume them over the
 * WebSocket API. Each value goes to one consumer of its topic.
 *
 * A value counts as consumed when it is acknowledged or, if the consumer does not use acknowledgments, when it leaves
 * the send buffer. If a consumer disconnects, the values that it has not consumed return to the front of the topic.
 */

import type { LuaConfig } from '../../config/schema.js';
import { recordDrop } from '../../core/monitoring/drop-reasons.js';
import type { Clock, Log, LogFields, Meter } from '../../core/ports.js';
import { Fifo } from '../../core/util/fifo.js';
import { MeshError } from '../../errors.js';
import {
  acknowledged,
  type Consumer,
  type ConsumerState,
  EVENT_END,
  hasRoom,
  type Item,
  isLocal,
  isReady,
  type Lender,
  MAX_WINDOW,
  type NumberedItem,
  trimUnsent,
  type Value,
  validateTopic,
  write,
} from './consumer.js';

export type QueueLimits = LuaConfig['queue'];

/** `length` is the number of queued values in the topic, including the new one. */
export type PushOutcome =
  { readonly ok: true; readonly length: number } | { readonly ok: false; readonly error: string };

interface Topic {
  readonly items: Fifo<Item>;
  /** Values borrowed from other workers for local consumers. They are older, so they are delivered first. */
  readonly borrowed: Fifo<Item>;
  /** The topic's consumers in round-robin order. A consumer moves to the end after it receives values. */
  readonly consumers: ConsumerState[];
}

/** Bytes written to one consumer before its send buffer is checked again. */
const BATCH_BYTES = 64 * 1024;

export class Queue {
  private readonly topics = new Map<string, Topic>();
  private readonly states = new Map<Consumer, ConsumerState>();
  private readonly scheduledTopics = new Set<string>();
  private lastNumber = 0;
  private bytes = 0;
  /** Called when a local consumer starts or stops. */
  demandChanged: (() => void) | undefined;

  constructor(
    private readonly nodeId: string,
    private readonly limits: QueueLimits,
    private readonly clock: Pick<Clock, 'now' | 'defer'>,
    private readonly context: { readonly log: Log; readonly meter: Meter },
  ) {}

  /** Appends a value, given as JSON text. */
  push(topic: string, clientId: string, json: string): PushOutcome {
    const problem = validateTopic(topic);
    if (problem !== null) return { ok: false, error: problem };
    const logFields = { topic, client: clientId };
    const { maxTopics, topicSize, maxBytes } = this.limits;
    if (!this.topics.has(topic) && this.topics.size >= maxTopics)
      return this.refused(
        'queue_topics',
        logFields,
        `the queue is limited to ${maxTopics} topics (lua.queue.maxTopics)`,
      );
    if ((this.topics.get(topic)?.items.length ?? 0) >= topicSize)
      return this.refused(
        'queue_full',
        logFields,
        `topic ${topic} is full: ${topicSize} values are queued (lua.queue.topicSize)`,
      );
    const head = `{"e":"queue.pop","p":{"n":${JSON.stringify(this.nodeId)},"c":${JSON.stringify(clientId)}`;
    const event = `${head},"t":${JSON.stringify(topic)},"d":${json}${EVENT_END}`;
    const bytes = Buffer.byteLength(event);
    if (this.bytes + bytes > maxBytes) {
      const held = `${this.bytes} of ${maxBytes} bytes are in use (lua.queue.maxBytes)`;
      return this.refused('queue_bytes', logFields, `cannot queue ${bytes} bytes: ${held}`);
    }
    this.bytes += bytes;
    const done = (): void => {
      this.bytes -= bytes;
    };
    const record = this.topic(topic);
    record.items.push({ topic, event, at: this.clock.now(), again: false, done });
    this.wake(topic);
    return { ok: true, length: record.items.length };
  }

  /**
   * Starts delivering the topics to `consumer`, or returns an error. `window` limits its unacknowledged values; if
   * omitted, acknowledgments are not used.
   */
  consume(consumer: Consumer, topics: readonly string[], window = 0): MeshError | null {
    if ((this.states.get(consumer)?.topics.length ?? 0) > 0)
      return new MeshError('already_consuming', 'this connection is already reading the queue; stop reading first');
    const names = [...new Set(topics)];
    const added = names.filter((name) => !this.topics.has(name)).length;
    if (this.topics.size + added > this.limits.maxTopics) {
      const text = `the queue is limited to ${this.limits.maxTopics} topics (lua.queue.maxTopics)`;
      return new MeshError('consume_failed', text);
    }
    this.serve(consumer, names, window);
    return null;
  }

  /**
   * Lends up to `window` values of a topic at a time to another worker; 0 stops lending. The topic limit does not
   * apply, because that worker already enforced it.
   */
  lend(consumer: Consumer, topic: string, window: number): void {
    const state = this.states.get(consumer);
    if (state !== undefined && state.topics.length > 0 && window > 0) state.window = window;
    else if (window > 0) this.serve(consumer, [topic], window);
    else if (state !== undefined) this.cancel(consumer);
    this.wake(topic);
  }

  /** Queues another worker's value for local consumers. Returns false if the topic has none. */
  borrow(topic: string, { event, again }: Value, lender: Lender): boolean {
    const record = this.topics.get(topic);
    if (record === undefined || !record.consumers.some(isLocal)) return false;
    record.borrowed.push({ topic, event, at: this.clock.now(), again, lender, done: () => lender.done() });
    this.wake(topic);
    return true;
  }

  /** Requeues values that another worker could not deliver. */
  returned(consumer: Consumer, numbers: readonly (readonly [number: number, again: boolean])[]): void {
    const state = this.states.get(consumer);
    if (state === undefined) return;
    const back: Item[] = [];
    for (const [number, again] of numbers) {
      const item = state.unacknowledged.get(number);
      if (item === undefined || !state.unacknowledged.delete(number)) continue;
      item.again ||= again;
      back.push(item);
    }
    this.requeue(back);
    this.resume(state);
  }

  /**
   * Returns the sum of the local consumers' windows per topic, which limits how many values other workers may lend. A
   * consumer without acknowledgments counts as a window of `unlimited`.
   */
  demand(unlimited: number): ReadonlyMap<string, number> {
    const wanted = new Map<string, number>();
    for (const [name, { consumers }] of this.topics) {
      const windows = consumers.filter(isLocal).map(({ window }) => window || unlimited);
      if (windows.length > 0)
        wanted.set(
          name,
          Math.min(
            MAX_WINDOW,
            windows.reduce((sum, window) => sum + window),
          ),
        );
    }
    return wanted;
  }

  private serve(consumer: Consumer, names: readonly string[], window: number): void {
    const state = this.states.get(consumer) ?? {
      consumer,
      topics: [],
      window: 0,
      unacknowledged: new Map(),
      unsent: [],
    };
    state.topics = names;
    state.window = window;
    this.states.set(consumer, state);
    for (const name of names) {
      this.topic(name).consumers.push(state);
      this.wake(name);
    }
    if (isLocal(state)) this.demandChanged?.();
  }

  /**
   * Acknowledges the values with the given number or list of numbers. An unknown number produces an error, but the
   * other values are still acknowledged. If the list contains a non-integer, nothing is acknowledged.
   */
  acknowledge(consumer: Consumer, numbers: readonly number[]): MeshError | null {
    const state = this.states.get(consumer);
    const unknown = numbers.filter((number) => !acknowledged(state, number));
    if (state !== undefined) this.resume(state);
    if (unknown.length === 0) return null;
    return new MeshError('invalid_argument', `value ${unknown[0]} is not awaiting acknowledgement on this connection`);
  }

  /** Returns true if the consumer is active or still has outstanding values. */
  readonly remembers = (consumer: Consumer): boolean => this.states.has(consumer);

  /** Returns true if the consumer is active. */
  consumes(consumer: Consumer): boolean {
    return (this.states.get(consumer)?.topics.length ?? 0) > 0;
  }

  /** Stops delivering to a consumer that stays connected. Returns false if it was not consuming. */
  cancel(consumer: Consumer): boolean {
    const state = this.states.get(consumer);
    if (state === undefined || state.topics.length === 0) return false;
    this.leave(state);
    this.resume(state);
    return true;
  }

  /** Removes a disconnected consumer and requeues its outstanding values, even if that exceeds the topic limit. */
  gone(consumer: Consumer): void {
    const state = this.states.get(consumer);
    if (state === undefined) return;
    for (const item of state.unacknowledged.values()) item.again = true;
    this.requeue([...state.unacknowledged.values(), ...state.unsent]);
    this.leave(state);
    this.states.delete(consumer);
  }

  /** Puts values back at the front of their topics. `items` must be ordered oldest first. */
  private requeue(items: readonly Item[]): void {
    for (const item of [...items].reverse()) {
      const topic = this.topic(item.topic);
      (item.lender === undefined ? topic.items : topic.borrowed).unshift(item);
      this.wake(item.topic);
    }
  }

  /** Resumes delivery after the consumer's send buffer has shrunk. */
  drained(consumer: Consumer): void {
    const state = this.states.get(consumer);
    if (state === undefined) return;
    trimUnsent(state);
    this.resume(state);
  }

  /**
   * Schedules delivery if the consumer is ready, and removes its state if it has stopped and has nothing outstanding.
   */
  private resume(state: ConsumerState): void {
    const done = state.unacknowledged.size === 0 && state.unsent.length === 0;
    if (done && state.topics.length === 0) this.states.delete(state.consumer);
    if (isReady(state)) for (const name of state.topics) this.wake(name);
  }

  /** Total size of the values that were pushed on this node and have not been consumed yet. */
  get heldBytes(): number {
    return this.bytes;
  }

  /** Returns the number of queued values per topic. */
  depths(): ReadonlyMap<string, number> {
    return new Map([...this.topics].map(([name, topic]) => [name, topic.items.length]));
  }

  /** Returns the number of local consumers per topic. */
  consumers(): ReadonlyMap<string, number> {
    return new Map([...this.topics].map(([name, { consumers }]) => [name, consumers.filter(isLocal).length]));
  }

  /** Returns the age in seconds of the oldest queued value per topic. */
  ages(): ReadonlyMap<string, number> {
    const now = this.clock.now();
    return new Map([...this.topics].map(([name, { items }]) => [name, (now - (items.first()?.at ?? now)) / 1000]));
  }

  /** Returns the number of unacknowledged values per topic. */
  unacknowledged(): ReadonlyMap<string, number> {
    const counts = new Map<string, number>();
    for (const state of this.states.values()) {
      for (const { topic } of state.unacknowledged.values()) counts.set(topic, (counts.get(topic) ?? 0) + 1);
    }
    return counts;
  }

  private refused(reason: string, logFields: LogFields, error: string): PushOutcome {
    recordDrop(this.context, reason, logFields);
    return { ok: false, error };
  }

  /** Returns the topic, creating it if necessary. */
  private topic(name: string): Topic {
    const known = this.topics.get(name);
    if (known !== undefined) return known;
    const topic: Topic = { items: new Fifo(), borrowed: new Fifo(), consumers: [] };
    this.topics.set(name, topic);
    return topic;
  }

  private leave(state: ConsumerState): void {
    const { topics } = state;
    state.topics = [];
    for (const name of topics) {
      const topic = this.topics.get(name);
      if (topic === undefined) continue;
      topic.consumers.splice(topic.consumers.indexOf(state), 1);
      this.cleanUp(name, topic);
    }
    if (isLocal(state)) this.demandChanged?.();
  }

  /**
   * Gives borrowed values back to their lenders if no local consumer remains, and deletes the topic if it is unused.
   */
  private cleanUp(name: string, topic: Topic): void {
    if (!topic.consumers.some(isLocal)) {
      for (let item = topic.borrowed.shift(); item !== undefined; item = topic.borrowed.shift()) {
        item.lender?.back(item.again);
      }
    }
    if (topic.items.length === 0 && topic.consumers.length === 0) this.topics.delete(name);
  }

  /**
   * Schedules delivery for the end of the event-loop iteration, so that values pushed together are written together.
   */
  private wake(topic: string): void {
    if (this.scheduledTopics.size === 0) this.clock.defer(() => this.deliver());
    this.scheduledTopics.add(topic);
  }

  private deliver(): void {
    const names = [...this.scheduledTopics];
    this.scheduledTopics.clear();
    for (const name of names) {
      const topic = this.topics.get(name);
      while (topic !== undefined && this.deliverRound(topic));
      if (topic !== undefined) this.cleanUp(name, topic);
    }
  }

  /** Distributes one batch among the topic's ready consumers. Returns true if another round may be needed. */
  private deliverRound(topic: Topic): boolean {
    const ready = topic.consumers.filter(isReady);
    const candidates = [...ready];
    const batches = new Map<ConsumerState, NumberedItem[]>(ready.map((state) => [state, []]));
    let bytes = 0;
    for (
      let state = candidates.shift();
      state !== undefined && bytes < BATCH_BYTES * ready.length;
      state = candidates.shift()
    ) {
      const item = (isLocal(state) ? topic.borrowed.shift() : undefined) ?? topic.items.shift();
      // Only borrowed values remain, and they must not be lent to another worker.
      if (item === undefined) continue;
      batches.get(state)?.push(this.assign(state, item));
      bytes += item.event.length;
      if (hasRoom(state)) candidates.push(state);
    }
    for (const [state, items] of batches) {
      if (items.length === 0) continue;
      write(state, items);
      trimUnsent(state);
      topic.consumers.push(...topic.consumers.splice(topic.consumers.indexOf(state), 1));
    }
    return bytes > 0 && topic.items.length + topic.borrowed.length > 0;
  }

  /** Records that the consumer holds the value until it is acknowledged or leaves the send buffer. */
  private assign(state: ConsumerState, item: Item): NumberedItem {
    if (state.window === 0) {
      state.unsent.push(item);
      return { item, number: null };
    }
    const number = ++this.lastNumber;
    state.unacknowledged.set(number, item);
    return { item, number };
  }
}
