/** One connection's subscription to one channel, from the authorized request until it ends. */
import type { FramedConnection } from '../../core/clients/connection.js';
import type { Since, SubscribeOutcome } from '../../core/message/message.js';
import type { PresenceIdentity } from '../../core/ports.js';
import { holdFor } from '../connection-hold.js';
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
  /** The mesh's confirmation, while the reply waits for the presence view. */
  private confirmed: Confirmed | null = null;

  constructor(
    private readonly service: AppService,
    readonly connection: FramedConnection,
    private readonly name: string,
    readonly member: PresenceIdentity | null,
    /** Receives the result of the subscribe, unless the client has left. If the node later unsubscribes the client, it receives an error. */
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
    const since = isCache(this.name) ? LAST_MESSAGE : undefined;
    const options = { since, hold: holdFor(this.connection, node), presence: this.member ?? undefined };
    const onOutcome = (outcome: SubscribeOutcome): void => {
      if (this.hasEnded) return;
      if (!outcome.ok) return this.fail(errorOf(outcome.reason));
      this.confirmed = outcome;
      if (this.presence?.includes(this) ?? true) this.activate(outcome);
    };
    node.mesh.subscriptions.subscribe(this.connection, this.channel, onOutcome, {
      ...options,
      isPositionOptional: true,
    });
  }

  listed(): void {
    if (this.confirmed !== null) this.activate(this.confirmed);
  }

  private activate(confirmed: Confirmed): void {
    const { connection, channel, name } = this;
    this.confirmed = null;
    const held = this.service.node.mesh.subscriptions.release(connection, channel);
    if (held === null) return this.fail(errorOf('closed'));
    this.isActive = true;
    this.sendSuccess();
    const cached = confirmed.history?.replay ?? [];
    if (isCache(name) && cached.length === 0) {
      connection.write(frame('pusher:cache_miss', '{}', name), false);
      this.service.webhooks.sendLocal({ name: 'cache_miss', channel: name });
    }
    connection.replay([...cached, ...held]);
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
    this.confirmed = null;
    this.service.node.mesh.subscriptions.unsubscribe(this.connection, this.channel);
    this.presence?.remove(this);
  }
}

export function errorOf(reason: Extract<SubscribeOutcome, { ok: false }>['reason']): SubscriptionError {
  if (reason === 'is_map')
    return { type: 'InvalidChannel', error: 'the channel is a map, which Pusher clients cannot use', status: 400 };
  if (reason === 'limit') return limitReached('the connection has too many subscriptions (maxSubscriptions)');
  return unavailable(reason === 'node_limit' ? 'this node has reached its memory limit for subscriptions' : reason);
}
