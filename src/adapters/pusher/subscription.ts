/** One connection's subscription to one channel, from the authorized request until it ends. */
import type { FramedConnection } from '../../core/connection.js';
import type { Since, SubscribeOutcome } from '../../core/message.js';
import type { PresenceIdentity } from '../../core/ports.js';
import { SubscribeBuffer } from '../subscribe-buffer.js';
import type { AppService } from './app-service.js';
import { isCache } from './channels.js';
import { frame, limitReached, type SubscriptionError, unavailable } from './frames.js';
import type { Participant, PresenceChannel } from './presence-channel.js';

const LAST_MESSAGE: Since = { epoch: '', offset: -1 };

type Confirmed = Extract<SubscribeOutcome, { ok: true }>;

export class Subscription implements Participant {
  isActive = false;
  private hasEnded = false;
  private readonly channel: string;
  private presence: PresenceChannel | null = null;
  /** Holds the channel's messages until the client has its reply. */
  private buffer: SubscribeBuffer | null = null;
  /** The mesh's confirmation, while the reply waits for the presence view. */
  private confirmed: Confirmed | null = null;

  constructor(
    private readonly service: AppService,
    readonly connection: FramedConnection,
    private readonly name: string,
    readonly member: PresenceIdentity | null,
    /** Called once, unless the subscription is ended before its reply. */
    private readonly done: (error: SubscriptionError | null) => void,
  ) {
    this.channel = service.app.toMesh(name);
  }

  start(): void {
    if (this.member === null) return this.admitted();
    this.presence = this.service.presenceChannel(this.name);
    this.presence.add(this);
  }

  admitted(): void {
    const { node } = this.service;
    this.buffer = new SubscribeBuffer(this.connection, node.mesh, node, () => this.member ?? undefined);
    this.buffer.subscribe(this.channel, isCache(this.name) ? LAST_MESSAGE : undefined, (outcome) => {
      if (this.hasEnded) return;
      if (!outcome.ok) return this.fail(errorOf(outcome.reason));
      this.confirmed = outcome;
      if (this.presence?.includes(this) ?? true) this.activate(outcome);
    });
  }

  listed(): void {
    if (this.confirmed !== null) this.activate(this.confirmed);
  }

  private activate(confirmed: Confirmed): void {
    const { connection, channel, name, buffer } = this;
    if (buffer === null) return;
    const [outcome, buffered] = buffer.handOver(channel, confirmed);
    this.buffer = null;
    this.confirmed = null;
    if (!outcome.ok) return this.fail(errorOf(outcome.reason));
    // The handover gave the member the connection's own identity. The mesh reports only the result at the end of the tick.
    if (this.member !== null) this.service.node.mesh.setPresence(connection, this.member, channel);
    this.isActive = true;
    this.sendSuccess();
    const cached = confirmed.history?.replay ?? [];
    if (isCache(name) && cached.length === 0) {
      connection.write(frame('pusher:cache_miss', '{}', name), false);
      this.service.webhooks.sendLocal({ name: 'cache_miss', channel: name });
    }
    connection.replay([...cached, ...buffered]);
    this.done(null);
  }

  sendSuccess(): void {
    this.connection.write(frame('pusher_internal:subscription_succeeded', this.presence?.snapshot(), this.name), false);
  }

  fail(error: SubscriptionError): void {
    if (this.hasEnded) return;
    this.end();
    this.done(error);
  }

  end(): void {
    this.hasEnded = true;
    this.isActive = false;
    this.buffer?.leave(this.channel);
    this.buffer = null;
    this.service.node.mesh.unsubscribe(this.connection, this.channel);
    this.presence?.remove(this);
  }
}

function errorOf(reason: Extract<SubscribeOutcome, { ok: false }>['reason']): SubscriptionError {
  if (reason === 'limit') return limitReached('the connection has too many subscriptions (maxSubscriptions)');
  return reason === 'node_limit' ? limitReached('the node has too many subscriptions') : unavailable(reason);
}
