/** A fake single-node Backplane whose results the test controls. */

import type {
  Backplane,
  ChannelList,
  ChannelQuery,
  ChannelReport,
  ConnectionCall,
  ConnectionFilter,
  ConnectionList,
  ConnectionQuery,
  ConnectionsClosed,
  EventReport,
  LinkReport,
  NodeReport,
  NodeStats,
  QueueReport,
  ScriptReport,
  StorageReport,
  TrafficReport,
} from '../../src/api/backplane.js';
import type { HistoryQuery } from '../../src/core/history/client/query.js';
import { formatPosition } from '../../src/core/history/log/position.js';
import type {
  CallOutcome,
  HistoryOutcome,
  Message,
  Position,
  PresenceOutcome,
  PublishResult,
  SubscribeOutcome,
} from '../../src/core/message.js';
import { patternOf } from '../../src/core/pattern.js';
import type { Log, Meter, Subscriber } from '../../src/core/ports.js';

export const FIGURES: NodeStats = {
  seconds: 60,
  publishes: 1000,
  deliveries: 3000,
  received: 10,
  drops: { slow_consumer: 2 },
  cpuSeconds: 1.5,
  memoryBytes: 100_000_000,
  loopDelayMs: 1.5,
  bounds: { historyBytes: 200_000_000, waitingBytes: 400_000_000 },
};

export class FakeBackplane implements Backplane {
  readonly nodeId = 'node-1';
  readonly version = '1.2.3';
  /** Messages logged at the error level. */
  readonly errors: string[] = [];
  readonly warnings: { readonly message: string; readonly fields?: unknown }[] = [];
  readonly log: Log = {
    debug() {},
    info() {},
    warn: (message, fields) => void this.warnings.push({ message, fields }),
    error: (message) => void this.errors.push(message),
  };
  /** Counter values, keyed by `name/label`. */
  readonly counted = new Map<string, number>();
  readonly meter: Meter = {
    count: (name, by = 1, label = '') => {
      const key = label === '' ? name : `${name}/${label}`;
      this.counted.set(key, (this.counted.get(key) ?? 0) + by);
    },
    observe() {},
  };
  reasons: string[] = [];
  /** If set, `publish` fails with this message. */
  refusal: string | null = null;
  /** The base result of `publish`. Deliveries to subscribed backends are added to it. */
  result: PublishResult = { success: 0, fail: 0, unconfirmed: [] };
  outcome: CallOutcome = { ok: true };
  subscribeOutcome: SubscribeOutcome = { ok: true, degraded: false };
  /** If not null, collects the callbacks of `publish` for the test to run. */
  held: (() => void)[] | null = null;
  private watched: { readonly count: number; readonly reached: () => void } | null = null;
  /** Like `held`, for `send`, `call` and `subscribe`. */
  heldChanges: (() => void)[] | null = null;
  readonly published: (Message & { waited: boolean })[] = [];
  readonly sent: { clientId: string; text: string; binary: boolean }[] = [];
  readonly calls: { clientId: string; call: ConnectionCall; args: readonly unknown[] }[] = [];
  readonly subscribers = new Map<string, Set<Subscriber>>();
  /** The position that each subscribe requested, by channel. */
  readonly since = new Map<string, string>();
  readonly questions: HistoryQuery[] = [];
  historyOutcome: HistoryOutcome = {
    ok: true,
    position: { epoch: 'a-1', offset: 2 },
    recovered: true,
    reason: null,
    messages: [
      { channel: 'room.1', data: Buffer.from('"hi"'), binary: false, position: { epoch: 'a-1', offset: 1 } },
      { channel: 'room.1', data: Buffer.from([255]), binary: true, position: { epoch: 'a-1', offset: 2 } },
    ],
  };
  private ids = 0;

  notReadyReasons(): readonly string[] {
    return this.reasons;
  }

  publish(channel: string, data: Uint8Array, binary: boolean, done: ((result: PublishResult) => void) | null) {
    if (this.refusal !== null) return { reason: 'overloaded', text: this.refusal } as const;
    const message = { channel, data, binary };
    this.published.push({ ...message, waited: done !== null });
    if (this.published.length === this.watched?.count) this.watched.reached();
    let { success, fail } = this.result;
    for (const [name, subscribers] of this.subscribers) {
      const matches = patternOf(name)?.matches(channel) ?? name === channel;
      for (const subscriber of matches ? subscribers : []) {
        if (subscriber.onMessage(message)) success++;
        else fail++;
      }
    }
    const answer = () => done?.({ ...this.result, success, fail });
    if (this.held === null) answer();
    else this.held.push(answer);
    return null;
  }

  /** Resolves when `count` messages have been published. */
  awaitPublishes(count: number): Promise<void> {
    return new Promise((reached) => {
      this.watched = { count, reached };
    });
  }

  send(clientId: string, data: Uint8Array, binary: boolean, done: (outcome: CallOutcome) => void): void {
    this.sent.push({ clientId, text: Buffer.from(data).toString(), binary });
    this.change(() => done(this.outcome));
  }

  call(clientId: string, call: ConnectionCall, args: readonly unknown[], done: (outcome: CallOutcome) => void): void {
    this.calls.push({ clientId, call, args });
    this.change(() => done(this.outcome));
  }

  subscribe(
    subscriber: Subscriber,
    channel: string,
    done: (outcome: SubscribeOutcome) => void,
    options?: { readonly since?: Position },
  ): void {
    if (options?.since) this.since.set(channel, formatPosition(options.since));
    if (this.subscribeOutcome.ok) {
      const set = this.subscribers.get(channel) ?? new Set();
      this.subscribers.set(channel, set.add(subscriber));
    }
    this.change(() => done(this.subscribeOutcome));
  }

  private change(answer: () => void): void {
    if (this.heldChanges === null) answer();
    else this.heldChanges.push(answer);
  }

  unsubscribe(subscriber: Subscriber, channel: string): boolean {
    return this.subscribers.get(channel)?.delete(subscriber) ?? false;
  }

  positionOf(): Position | null {
    return null;
  }

  history(_channel: string, question: HistoryQuery, done: (outcome: HistoryOutcome) => void): void {
    this.questions.push(question);
    done(this.historyOutcome);
  }

  presence(_channel: string, { limit }: { readonly limit?: number }, done: (outcome: PresenceOutcome) => void): void {
    const members = [
      { client: '8589934593', user: 'ann', info: '{"id":12345678901234567890}' },
      { client: '8589934594', user: '', info: '' },
    ];
    const counts = { clients: 2, users: 2, complete: limit !== 0 };
    done({ ok: true, position: { epoch: 'a-1', offset: 2 }, ...counts, members: limit === 0 ? [] : members });
  }

  followPresence(): () => void {
    return () => {};
  }

  newClientId(): string {
    return String(2 ** 33 + ++this.ids);
  }

  nodes(_gone: boolean, done: (nodes: readonly NodeReport[]) => void): void {
    const address = { address: '127.0.0.1:6788', api: '127.0.0.1:6789', version: this.version, zone: 'eu-1a' };
    const counts = { connections: 3, channels: 1, subscriptions: 3 };
    done([
      {
        nodeId: this.nodeId,
        state: 'alive',
        role: 'full',
        ...address,
        self: true,
        ...counts,
        reasons: [],
        figures: FIGURES,
        gone: null,
        link: null,
      },
    ]);
  }

  channel(channel: string, done: (report: ChannelReport) => void): void {
    const route = [{ nodeId: this.nodeId, why: 'interest' }];
    done({
      channel,
      subscribers: { [this.nodeId]: 3 },
      patterns: [],
      owners: [this.nodeId],
      route,
      lookup: null,
      history: null,
      presence: false,
    });
  }

  links(done: (links: readonly LinkReport[]) => void): void {
    const numbers = { roundTripMs: 0.4, lastCanaryMs: 300, queueBytes: 0, dropped: 0 };
    done([{ from: this.nodeId, to: 'node-2', state: 'open', through: null, ...numbers }]);
  }

  traffic(_limit: number, done: (channels: readonly TrafficReport[]) => void): void {
    done([{ channel: 'c', publishes: 10.5, deliveries: 31.5 }]);
  }

  scripts(done: (scripts: readonly ScriptReport[]) => void): void {
    const error = 'entry.lua:3: no';
    const counts = { callbacks: 9, errors: 1, waiting: 0, connections: 3, timers: 0, reloads: 2, seconds: 60 };
    const at = '2026-12-17T15:04:41.123Z';
    done([
      {
        node: this.nodeId,
        server: 0,
        protocol: 'websocket',
        entry: 'lua/entry.websocket.lua',
        version: '0a1b2c3d',
        refused: null,
        ...counts,
        memoryBytes: 1_000_000,
        memoryLimitBytes: 268_435_456,
        latest: [{ at, callback: 'on_message', error, times: 1 }],
      },
    ]);
  }

  queues(done: (queues: readonly QueueReport[]) => void): void {
    done([{ node: this.nodeId, topic: 'login', waiting: 3, seconds: 1.5, unacknowledged: 0, consumers: 1 }]);
  }

  events(_limit: number, done: (events: readonly EventReport[]) => void): void {
    const fields = { member: 'node-3', why: 'it did not answer in time' };
    const at = '2026-12-17T15:04:41.123Z';
    done([{ at, event: 'dead', level: 'warn', text: 'member dead', times: 1, nodes: [this.nodeId], fields }]);
  }

  isDurable(): boolean {
    return false;
  }

  storage(done: (reports: readonly StorageReport[]) => void): void {
    done([{ node: this.nodeId, self: true, state: 'disabled', storage: null }]);
  }

  forgetStorageNode(_nodeId: string, done: (problem: string | null) => void): void {
    done(null);
  }

  /** Recorded list queries and close requests. */
  readonly queries: (ChannelQuery | ConnectionQuery)[] = [];
  readonly closings: unknown[] = [];

  channels(query: ChannelQuery, done: (list: ChannelList) => void): void {
    this.queries.push(query);
    done({ channels: [{ channel: 'c', subscribers: 3, nodes: 1 }], next: null, matching: { [this.nodeId]: 1 } });
  }

  connections(query: ConnectionQuery, done: (list: ConnectionList) => void): void {
    this.queries.push(query);
    const base = { id: '8589934593', node: this.nodeId, user: '', protocol: 'websocket', address: '127.0.0.1:5' };
    const connections = [{ ...base, seconds: 7, waitingBytes: 0, subscriptions: 1, channels: ['c'] }];
    done({ connections, next: null, matching: { [this.nodeId]: 1 } });
  }

  closeConnections(
    filter: ConnectionFilter,
    code: number,
    reason: string,
    done: (closed: ConnectionsClosed) => void,
  ): void {
    this.closings.push({ filter, code, reason });
    done({ closed: 1, unconfirmed: [] });
  }

  async metrics(): Promise<string> {
    return '# HELP lumesh_up Up.\nlumesh_up 1\n';
  }
}
