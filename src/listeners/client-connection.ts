/** The transport-independent state of a client connection: identity, limits and close reason. */

import { isInternalChannel } from '../core/channels/internal-names.js';
import type { Transport } from '../core/clients/client-observer.js';
import type { Refusal } from '../core/clients/client-refusal.js';
import type { AdapterClient, ContextStore, SendOutcome } from '../core/clients/connection.js';
import type { DisconnectCause } from '../core/clients/disconnect-cause.js';
import type { Message, SubscriptionEnd } from '../core/message/message.js';
import { type ChannelView, PLAIN, type SubscriptionRecord } from '../core/message/subscription-record.js';
import type { Loss, PresenceIdentity } from '../core/ports.js';
import { ClientOutput, type SendLimit } from '../flow-control/client-output.js';
import { recordTime } from '../runtime/record-time.js';
import { ClientGaps } from './client-gaps.js';
import {
  type CloseReason,
  causeOfServerClose,
  MISSED_MESSAGES,
  requestedClose,
  SLOW_CONSUMER,
} from './close-reasons.js';
import type { ServerScript } from './handlers.js';
import type { ListenerContext } from './listener-context.js';

/** The latest-only messages that wait for a slow client. latest-only/backlog.ts implements it. */
export interface ClientBacklog {
  /** Returns true if the caller must send the message now. Otherwise, the backlog sends it or a later one. */
  admit(name: string, message: Message, intervalMs: number): boolean;
  /** Sends the waiting messages of one subscription, or of all, whether or not the client is ready. */
  flush(name?: string): void;
}

/** The list of a closing connection's channels stops growing at this length, which is more than its record can hold. */
const MAX_LAST_CHANNELS_LENGTH = 256;

export abstract class ClientConnection<Script extends ServerScript> extends ClientOutput {
  scriptState: unknown = null;
  adapter: AdapterClient | null = null;
  private userId = '';
  claims: Readonly<Record<string, unknown>> | undefined = undefined;
  info = '';
  /** The remote end of the socket. It differs from `remoteAddress` behind a trusted proxy. */
  peerAddress: string;
  /** Number of the idle sweep in which the client was last active. */
  lastActivityTick: number;
  protected closeReason: CloseReason | null = null;
  private readonly connectedAt: number;
  loginAt = recordTime();
  /** See `Disconnect.channels`. */
  private lastChannels = '';
  records: ReadonlyMap<string, SubscriptionRecord> | undefined = undefined;
  /** Null until the client receives a message of a latest-only channel. */
  backlog: ClientBacklog | null = null;
  /** Null until a message with a position is dropped. */
  gaps: ClientGaps | null = null;

  constructor(
    readonly id: string,
    readonly remoteAddress: string,
    readonly shared: ListenerContext<Script>,
    limit: SendLimit = shared.sendLimit,
  ) {
    super(limit);
    this.peerAddress = remoteAddress;
    this.lastActivityTick = shared.tick;
    this.connectedAt = shared.second;
  }

  abstract readonly transport: Transport;
  abstract readonly isOpen: boolean;
  abstract send(data: Uint8Array, binary: boolean): SendOutcome;
  abstract onMessage(message: Message, name?: string): boolean;

  /** Like `onMessage`, but the transport may leave the write to a pass (coalescing/scheduler.ts). */
  onCoalescedMessage(message: Message, name: string): boolean {
    return this.onMessage(message, name);
  }

  get user(): string {
    return this.userId;
  }
  set user(user: string) {
    if (user !== this.userId) {
      if (this.userId !== '' && this.isOpen) this.shared.observer.loggedOut(this);
      this.loginAt = recordTime();
    }
    this.shared.users.delete(this.userId, this);
    this.userId = user;
    if (this.isOpen) this.reportConnect();
  }
  get contexts(): ContextStore {
    return this.shared.script;
  }
  /** The client's identity on channels with presence. */
  get presence(): PresenceIdentity {
    return { user: this.user, info: this.info };
  }
  get maxSubscriptions(): number {
    return this.shared.config.maxSubscriptions;
  }
  get maxPatterns(): number {
    return this.shared.config.maxPatterns;
  }
  get ageSeconds(): number {
    return this.shared.second - this.connectedAt;
  }
  get isClosing(): boolean {
    return this.closeReason !== null;
  }

  /** Closes the connection after flushing earlier messages. */
  abstract end(closeReason: CloseReason): void;

  /** TCP connections ignore the code and reason. */
  close(code = 1000, reason = ''): void {
    this.sendWaiting();
    this.end(requestedClose(code, reason));
  }

  /** Sends the waiting messages of latest-only channels, which would be lost once the connection is closing. */
  sendWaiting(): void {
    if (this.isOpen) this.shared.sendWaiting(this);
  }

  protected recordOf(name: string): SubscriptionRecord {
    return this.records?.get(name) ?? PLAIN;
  }

  usesPublishHook(name: string): boolean {
    return this.recordOf(name).format === 'script';
  }

  viewOf(name: string): ChannelView | null {
    const { format } = this.recordOf(name);
    return typeof format === 'string' ? null : format;
  }

  wants(message: Message): boolean {
    return this.viewOf(message.channel)?.wants(message) ?? true;
  }

  accepts(message: Message, name: string): boolean {
    if (this.recordOf(name).format !== 'script') return this.wants(message);
    return this.shared.publishHook.published(message) !== null || !this.shared.isSkipped(message);
  }

  isLatestOnly(channel: string): boolean {
    return this.shared.isLatestOnly(channel);
  }

  /**
   * Handles a live message that the script failed to format. The subscription of a consumer ends, because its next
   * acknowledgement would cover the message. Any other client that tracks its position receives a gap.
   */
  notFormatted(message: Message, name: string): void {
    const record = this.recordOf(name);
    if (record.start === 'consumer') record.interruptAfterDelivery!();
    else if (record.format === 'script' && message.position !== undefined) this.reportGap(message);
  }

  private reportGap(message: Message): void {
    this.shared.script.decideGap?.(message, (decision) => {
      if (typeof decision !== 'string') this.sendGapNotice(message.channel, decision);
    });
  }

  /** Notifies the client in its protocol. If that has no notice, closes the connection, because clients reload after a reconnect. */
  missed(name: string, loss: Loss): void {
    // Skip the notice for a latest-only subscription, which receives the latest message from the history instead.
    if (loss.hasHistory && loss.channel !== null && this.isLatestOnly(name)) return;
    const { adapter, shared } = this;
    if (adapter?.missed && loss.channel !== null) return adapter.missed(name, loss);
    if (adapter !== null || shared.script.decideGap === undefined) return this.closeAfterLoss();
    shared.script.decideGap(loss, (decision) => {
      if (decision === 'handled') return;
      if (decision === 'close' || !this.usesPublishHook(name)) this.closeAfterLoss();
      else if (!loss.hasHistory || loss.channel === null) this.sendGapNotice(name, decision);
    });
  }

  protected closeAfterLoss(): void {
    this.sendWaiting();
    if (this.isOpen) this.end(MISSED_MESSAGES);
  }

  sendGapNotice(channel: string, notice: Uint8Array): void {
    if (!this.isOpen) return;
    const outcome = this.gaps?.has(channel) ? 'dropped' : this.send(notice, false);
    if (outcome !== 'dropped') return;
    this.addGap(channel, () => {
      this.gaps!.delete(channel);
      this.sendGapNotice(channel, notice);
    });
  }

  /** Handles a live message that did not fit into the send buffer. */
  protected dropped(message: Message, name: string): void {
    const { channel, position } = message;
    const { adapter } = this;
    if (this.isLatestOnly(channel)) return;
    if (position !== undefined && adapter?.tracksPosition?.(channel)) {
      const since = { epoch: position.epoch, offset: position.offset - 1 };
      this.addGap(channel, () => adapter.rewind!(channel, since, this.gaps!.startReplay()));
    } else if (position !== undefined && this.usesPublishHook(name)) {
      // The notice replaces this repair, unless the script has none.
      this.addGap(channel, () => this.gaps!.delete(channel));
      this.reportGap(message);
    } else this.gaps?.throttle(name);
  }

  /** Returns true, and counts the drop, if the message follows an unrepaired gap or would delay a repair. */
  protected dropAfterGap({ channel }: Message, name: string): boolean {
    const mustDrop = this.gaps?.has(channel) || (this.gaps?.isThrottled(name) && !this.hasRoom(0));
    if (!mustDrop || this.isLatestOnly(channel)) return false;
    this.recordDrop('slow_consumer_skipped');
    return true;
  }

  private addGap(channel: string, repair: () => void): void {
    this.gaps ??= new ClientGaps(this.shared.clock, () => this.hasRoom(this.shared.maxBufferedBytes / 2));
    this.gaps.add(channel, repair);
  }

  unsubscribed(channel: string, why: SubscriptionEnd): void {
    if (this.adapter !== null) this.adapter.unsubscribed?.(channel, why);
    else this.shared.script.consumerEvent?.(this.id, channel, why);
  }

  refused(refusal: Refusal): void {
    this.shared.observer.refused(this, refusal);
  }

  /** Reports the open connection to the index of users and to running traces. */
  reportConnect(): void {
    if (this.userId !== '' && this.isOpen) this.shared.users.add(this.userId, this);
    this.shared.observer.tracer?.connected(this);
  }

  /** Called for each subscription that ends. A closing connection remembers the name for its record. */
  left(name: string): void {
    this.gaps?.delete(name);
    if (!this.isOpen && this.lastChannels.length < MAX_LAST_CHANNELS_LENGTH && !isInternalChannel(name))
      this.lastChannels += `${name}\n`;
  }

  /** Returns true if `on_publish` has just chosen not to send the message to this subscription. */
  hasSkipped(message: Message, name: string): boolean {
    return this.shared.isSkipped(message) && (this.transport === 'sse' || this.usesPublishHook(name));
  }

  /** Returns the code and reason in the client's protocol. */
  protected translateClose(closeReason: CloseReason): CloseReason {
    return closeReason;
  }

  /**
   * Reports the closed connection to the index of users and to the observer. `error` is null for a clean close, and
   * `remoteCause` applies unless this node has closed the connection.
   */
  protected reportDisconnect(
    error: string | null,
    server = this.closeReason,
    remoteCause: DisconnectCause = error === null ? 'client' : 'connection_lost',
  ): void {
    const { users, observer } = this.shared;
    users.delete(this.userId, this);
    const cause = server === null ? remoteCause : causeOfServerClose(server);
    const disconnect = { server: server && this.translateClose(server), error, cause, channels: this.lastChannels };
    if (!this.isLongPoll) observer.disconnected(this, disconnect);
    observer.tracer?.disconnected(this, disconnect);
  }

  /** A long poll ends with every response, so it is neither counted nor recorded as a disconnect. */
  protected get isLongPoll(): boolean {
    return false;
  }

  recordDrop(reason: string): void {
    this.shared.recordClientDrop(reason, this);
  }

  protected refuseClosed(): SendOutcome {
    this.shared.drop('closed');
    return 'closed';
  }

  protected disconnectSlow(): void {
    this.end(SLOW_CONSUMER);
  }

  protected abort(): void {
    this.end(SLOW_CONSUMER);
  }

  /** Evicts the connection unless it is already closing, in which case it keeps its close reason. */
  override evict(): void {
    if (this.closeReason === null) super.evict();
  }
}
