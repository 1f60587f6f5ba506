/** A fake ScriptHost and fake connections that record what a script does. */

import type { Refusal } from '../../src/core/clients/client-refusal.js';
import type { HistoryQuery } from '../../src/core/history/client/query.js';
import type {
  ClientSubscribeOptions,
  HistoryOutcome,
  Message,
  Position,
  PresenceOutcome,
  SubscribeOutcome,
} from '../../src/core/message/message.js';
import type { PublishResult } from '../../src/core/message/outcome.js';
import type { PublishRefusal } from '../../src/core/message/publish-refusal.js';
import { AuditLog } from '../../src/core/monitoring/audit-log.js';
import { validateIdentity } from '../../src/core/presence/local-presence.js';
import type { InboundBudget } from '../../src/flow-control/inbound-budget.js';
import type { ScriptConnection, ScriptHost } from '../../src/scripting/host.js';

export class FakeConnection implements ScriptConnection {
  readonly refusals: Refusal[] = [];
  readonly remoteAddress = '127.0.0.1:40000';
  maxSubscriptions = 10_000;
  user = '';
  info = '';
  isOpen = true;
  isClosing = false;
  scriptState: unknown = null;
  readonly sent: { text: string; bytes: Buffer; binary: boolean }[] = [];
  readonly closes: { code: number | undefined; reason: string | undefined }[] = [];
  pauses = 0;
  resumes = 0;
  onClose: (() => void) | undefined;

  constructor(
    readonly id: string,
    readonly protocol: 'websocket' | 'socket' = 'websocket',
  ) {}

  send(data: Uint8Array, binary: boolean): 'sent' | 'closed' {
    if (!this.isOpen) return 'closed';
    const bytes = Buffer.from(data);
    this.sent.push({ text: bytes.toString(), bytes, binary });
    return 'sent';
  }
  close(code?: number, reason?: string): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.isClosing = true;
    this.closes.push({ code, reason });
    this.onClose?.();
  }
  refused(refusal: Refusal): void {
    this.refusals.push(refusal);
  }
  pause(): void {
    this.pauses++;
  }
  resume(): void {
    this.resumes++;
  }
  onMessage(): boolean {
    return true;
  }
  /** Channels that this connection subscribed to with positions. */
  readonly positionChannels = new Set<string>();
  sendGapNotice(_channel: string, notice: Uint8Array): void {
    this.send(notice, false);
  }
  usesPublishHook(channel: string): boolean {
    return this.positionChannels.has(channel);
  }
  replay(messages: readonly Message[]): void {
    for (const { data, binary } of messages) this.send(data, binary);
  }
  get texts(): string[] {
    return this.sent.map(({ text }) => text);
  }
}

export interface LogLine {
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export class FakeHost implements ScriptHost {
  readonly lines: LogLine[] = [];
  readonly counts = new Map<string, number>();
  readonly published: { channel: string; text: string; bytes: Buffer; binary: boolean }[] = [];
  readonly sends: { clientId: string; text: string; binary: boolean }[] = [];
  readonly pushed: { topic: string; clientId: string; json: string }[] = [];
  readonly subscriptions: string[] = [];
  readonly prepared: string[] = [];
  /** Recorded subscribe options, idempotency keys and history queries. */
  readonly subscribeOptions: (ClientSubscribeOptions | undefined)[] = [];
  readonly keys: (string | undefined)[] = [];
  readonly historyQueries: HistoryQuery[] = [];
  historyOutcome: HistoryOutcome = { ok: false, reason: 'no_history' };
  position: Position | null = null;
  presenceOutcome: PresenceOutcome = { ok: false, reason: 'no_presence' };
  readonly identities: string[] = [];
  readonly connections = new Map<string, FakeConnection>();
  unfinished?: InboundBudget;
  /** If true, asynchronous calls complete immediately. Otherwise they wait for `release()`. */
  immediate = true;
  readonly held: (() => void)[] = [];
  subscribeOutcome: SubscribeOutcome = { ok: true, degraded: false };
  publishResult: PublishResult = { kind: 'accepted', success: 1, fail: 0, unconfirmed: [] };

  readonly log = {
    debug: (message: string, fields = {}) => this.line('debug', message, fields),
    info: (message: string, fields = {}) => this.line('info', message, fields),
    warn: (message: string, fields = {}) => this.line('warn', message, fields),
    error: (message: string, fields = {}) => this.line('error', message, fields),
  };
  readonly meter = {
    count: (name: string, by = 1, label = '') => {
      const key = label === '' ? name : `${name}:${label}`;
      this.counts.set(key, (this.counts.get(key) ?? 0) + by);
    },
    observe: () => undefined,
  };
  readonly audit = new AuditLog(this, () => 0);

  open(id: string, protocol: 'websocket' | 'socket' = 'websocket'): FakeConnection {
    const connection = new FakeConnection(id, protocol);
    this.connections.set(id, connection);
    return connection;
  }
  /** Completes all pending asynchronous calls. */
  release(): void {
    for (const callback of this.held.splice(0)) callback();
  }
  get errors(): string[] {
    return this.lines
      .filter(({ level }) => level === 'error')
      .map(({ message, fields }) => `${message}: ${fields.error ?? fields.problem}`);
  }

  subscribe(
    connection: ScriptConnection,
    channel: string,
    done: (outcome: SubscribeOutcome) => void,
    options?: ClientSubscribeOptions,
  ): void {
    this.subscriptions.push(`${connection.id} + ${channel}`);
    this.subscribeOptions.push(options);
    this.complete(() => done(this.subscribeOutcome));
  }
  prepareSubscribe(channel: string): void {
    this.prepared.push(channel);
  }
  readonly history: ScriptHost['history'] = {
    positionOf: () => this.position,
    read: (_channel, query, done) => {
      this.historyQueries.push(query);
      this.complete(() => done(this.historyOutcome));
    },
  };
  readonly presence: ScriptHost['presence'] = {
    list: (_channel, _query, done) => this.complete(() => done(this.presenceOutcome)),
    validate: (identity) => validateIdentity(identity, 1024),
  };
  shown({ id, user, info }: ScriptConnection): void {
    this.identities.push(`${id} ${user} ${info}`);
  }
  unsubscribe(connection: ScriptConnection, channel: string): void {
    this.subscriptions.push(`${connection.id} - ${channel}`);
  }
  channelsOf(): string[] {
    return [];
  }
  unsubscribeAll(connection: ScriptConnection, kind: 'channel' | 'pattern'): void {
    this.subscriptions.push(`${connection.id} - every ${kind}`);
  }
  publish(
    { channel, data, binary },
    options?: { readonly key?: string },
    done: ((result: PublishResult) => void) | null = null,
  ): PublishRefusal | null {
    this.keys.push(options?.key);
    if (channel === 'refused') return { reason: 'overloaded', text: 'the queue is full' };
    const bytes = Buffer.from(data);
    this.published.push({ channel, text: bytes.toString(), bytes, binary });
    if (done !== null) this.complete(() => done(this.publishResult));
    return null;
  }
  send(clientId: string, data: Uint8Array, binary: boolean, done: (error: string | null) => void): void {
    this.sends.push({ clientId, text: Buffer.from(data).toString(), binary });
    this.complete(() => done(this.connections.has(clientId) ? null : 'no such connection'));
  }
  connection(clientId: string): ScriptConnection | undefined {
    return this.connections.get(clientId);
  }
  queuePush(
    topic: string,
    clientId: string,
    json: string,
  ): { ok: true; length: number } | { ok: false; error: string } {
    if (topic === 'full') return { ok: false, error: 'queue full' };
    this.pushed.push({ topic, clientId, json });
    return { ok: true, length: this.pushed.length };
  }

  private line(level: LogLine['level'], message: string, fields: Readonly<Record<string, unknown>>): void {
    this.lines.push({ level, message, fields });
  }
  private complete(callback: () => void): void {
    if (this.immediate) callback();
    else this.held.push(callback);
  }
}
