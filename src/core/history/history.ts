/**
 * Channel history on one node. `History` owns the components and passes views, sessions and frames to them; the components reach
 * each other through it. A node has no `History` until it or a peer has a history policy. See docs/internals/history.md.
 *
 * - Publish: Producer → Leader → Replicator → (all replicas acknowledge) → Router → StreamReceiver → subscribers
 * - Subscribe: RecoveryCoordinator → (interest is acknowledged) → Reader → ReadHandler → replay, then live messages
 * - View change: Replica reports its logs → Leadership takes over → Replicator → the new position goes to each StreamReceiver
 */

import type { CoreContext } from '../context.js';
import type { Append, HistoryControlFrame, HistoryDataFrame, StreamPosition } from '../frames/history.js';
import type { DataFrame } from '../frames/index.js';
import type { MeshComponents } from '../mesh/components.js';
import type { HistoryRule } from '../mesh-options.js';
import type { HistoryOutcome, Message, Position, PublishResult, Since, SubscribeOutcome } from '../message.js';
import type { Peer } from '../peers/peer.js';
import type { PeerTable } from '../peers/peer-table.js';
import type { Delivered, Subscriber } from '../ports.js';
import type { Presence } from '../presence/presence.js';
import { channelOfPresenceStream } from '../presence-stream-name.js';
import { notReady, type PublishRefusal } from '../publish-refusal.js';
import type { ChannelState } from '../routing/channel-state.js';
import { Producer } from './client/producer.js';
import type { HistoryQuery } from './client/query.js';
import { PagedRead } from './client/query.js';
import { Reader } from './client/reader.js';
import { StreamReceivers } from './client/receiver.js';
import { RecoveryCoordinator } from './client/recovery.js';
import { DurableHistory } from './durable/durable-history.js';
import { InternalStreams } from './internal-streams.js';
import { HistoryPolicies } from './policy.js';
import { PolicyMismatchDetector } from './policy-check.js';
import { positionAt } from './position.js';
import type { ReplicationGroup } from './replication/group.js';
import { APPEND_REFUSED, type AppendRequest, Leader } from './replication/leader.js';
import type { AppendCallback } from './replication/leader-state.js';
import { Leadership } from './replication/leadership.js';
import type { ReadReply } from './replication/read-handler.js';
import { messagesOf, READ_REFUSED, ReadHandler, type ReadRequest } from './replication/read-handler.js';
import { Replica } from './replication/replica.js';
import { Replicator } from './replication/replicator.js';
import { ReportSender } from './replication/report-sender.js';
import { ReportTracker } from './replication/report-tracker.js';
import { TransferPacer } from './replication/transfer-pacer.js';
import type { Stream } from './storage/stream.js';
import { StreamStore } from './storage/stream-store.js';

export interface HistoryCounts {
  readonly streams: number;
  readonly entries: number;
  readonly bytes: number;
  readonly leading: number;
  readonly publishesWaiting: number;
  readonly readsWaiting: number;
  readonly recoveriesWaiting: number;
}

/** The state of one channel's history on this node, for the admin API and the simulator. */
export interface StreamReport {
  readonly channel: string;
  readonly keepers: readonly string[];
  /** True if this node is the leader and is ready. */
  readonly leads: boolean;
  readonly position: Position | null;
  readonly entries: number;
  readonly bytes: number;
  /** This node's replica, or null. The field names are fixed because the report is sent to other nodes as JSON. */
  readonly copy: {
    readonly lineage: readonly { readonly epoch: string; readonly from: number; readonly loose: boolean }[];
    readonly top: number;
    readonly first: number;
  } | null;
}

const NO_LIMIT = 1_000_000;

export class History implements ReplicationGroup {
  readonly peers: PeerTable;
  readonly policies: HistoryPolicies;
  readonly streams: StreamStore;
  readonly pacer: TransferPacer;
  readonly replica: Replica;
  private readonly reportSender: ReportSender;
  readonly reports: ReportTracker;
  readonly replicator: Replicator;
  readonly leadership: Leadership;
  readonly leader: Leader;
  readonly readHandler: ReadHandler;
  readonly internalStreams: InternalStreams;
  readonly reader: Reader;
  readonly producer: Producer;
  readonly receivers: StreamReceivers;
  readonly recoveries: RecoveryCoordinator;
  readonly policyCheck: PolicyMismatchDetector;
  /** Null if the node has no store. */
  readonly durable: DurableHistory | null;

  constructor(
    rules: readonly HistoryRule[],
    private readonly context: CoreContext,
    readonly node: MeshComponents,
  ) {
    this.peers = node.peers;
    this.policies = new HistoryPolicies(rules);
    this.streams = new StreamStore(context.clock, context.meter, context.tuning, (channel) => this.ruleFor(channel), {
      selfId: context.selfId,
      digest: () => this.peers.digest,
      replicas: (channel) => this.replicasOf(channel),
      hasSubscribers: (channel) => this.hasSubscribers(channel),
    });
    this.pacer = new TransferPacer(context, () => this.resumeTransfer());
    this.replica = new Replica(context, this);
    this.reportSender = new ReportSender(context, this);
    this.reports = new ReportTracker(this);
    this.replicator = new Replicator(context, this);
    this.leadership = new Leadership(context, this);
    this.leader = new Leader(context, this);
    this.readHandler = new ReadHandler(context, this);
    this.internalStreams = new InternalStreams(this);
    this.reader = new Reader(context, this);
    this.producer = new Producer(context, this);
    this.receivers = new StreamReceivers(context, this);
    this.recoveries = new RecoveryCoordinator(context, this);
    this.policyCheck = new PolicyMismatchDetector(context, this);
    const { store } = node.ports;
    this.durable = store === undefined ? null : new DurableHistory(context, this, store);
  }

  // ── shared by the components ──

  /** The writer of the internal streams. `MeshComponents` always creates it together with the history. */
  get presence(): Presence {
    return this.node.presence!;
  }

  /** Returns the node IDs of the channel's replicas in the current view, with the leader first. */
  replicasOf(channel: string): readonly string[] {
    return this.peers.view.ring.replicas(channel);
  }

  /** Returns true if publishes and reads of the channel use its durable log. Pass `rule` if it is known. */
  isDurable(channel: string, rule?: HistoryRule | null): boolean {
    if (this.durable === null) return false;
    return (
      (rule === undefined ? this.ruleFor(channel) : rule)?.durable === true || this.durable.isDurableElsewhere(channel)
    );
  }

  /** Returns the ID of the node that handles the channel's publishes and reads, or undefined if there is none. */
  leaderIdOf(channel: string, rule?: HistoryRule): string | undefined {
    return (this.isDurable(channel, rule) ? this.durable!.replicasOf(channel) : this.replicasOf(channel))[0];
  }

  /** Passes a publish from `peer`, or from this node if it is null, to the leader of the log that it is for. */
  append(peer: Peer | null, request: AppendRequest & Pick<Append, 'durable'>, respond: AppendCallback): void {
    if (!request.durable) this.leader.append(peer, request, respond);
    else if (this.durable === null) respond(APPEND_REFUSED);
    else this.durable.append(peer, request, respond);
  }

  /** Passes a read to the leader of the log that it is for. */
  serveRead(request: ReadRequest, reply: (response: ReadReply) => void): void {
    if (!request.durable) this.readHandler.read(request, reply);
    else if (this.durable === null) reply(READ_REFUSED);
    else this.durable.read(request, reply);
  }

  /** Returns the peer that leads the channel, or undefined if the leader is this node or there is none. */
  leaderOf(channel: string): Peer | undefined {
    return this.peers.find(this.replicasOf(channel)[0] ?? '');
  }

  /** Returns the number of local subscribers of the channel, not counting pattern subscribers. */
  subscriberCount(channel: string): number {
    return this.node.channels.find(channel)?.localSubscribers?.subscribers.size ?? 0;
  }

  /** Returns true if the channel has a subscriber on any node. Only the channel's owners know this. */
  hasSubscribers(channel: string): boolean {
    return this.subscriberCount(channel) > 0 || this.interestedPeers(channel).length > 0;
  }

  /** Only its leader writes to a presence stream, so differing settings do not affect it. */
  rulesDiffer({ isPresence }: Stream): boolean {
    return !isPresence && this.policyCheck.differs;
  }

  private interestedPeers(channel: string): Peer[] {
    return (this.node.channels.find(channel)?.rows ?? []).map(({ peer }) => peer);
  }

  /**
   * Builds a request for the entries after `position`. A negative offset requests that many of the newest entries, and null requests
   * only the channel's position.
   */
  readRequest(channel: string, position: Position | null): ReadRequest {
    const rule = this.ruleFor(channel);
    const { size, ttlMs } = rule ?? { size: 0, ttlMs: 0 };
    const durable = this.isDurable(channel, rule);
    const { epoch, offset } = position ?? { epoch: '', offset: 0 };
    if (offset < 0) return { channel, what: 'newest', epoch, offset: 0, limit: -offset, size, ttlMs, durable };
    return {
      channel,
      what: position === null ? 'head' : 'after',
      epoch,
      offset,
      limit: NO_LIMIT,
      size,
      ttlMs,
      durable,
    };
  }

  /** Announces the stream's position to the interested nodes. Called once all replicas have the log that this leader inherited. */
  leadershipBegan(stream: Stream): void {
    const { name: channel, epochHistory, leaderState, isPresence } = stream;
    // A channel that has become durable, or has stopped being so, has a second log until that one expires.
    if (this.durable !== null && this.isDurable(channel) !== (this.durable.streams.find(channel) === stream)) return;
    if (isPresence) this.presence.began(channel);
    const frame: StreamPosition = { kind: 'streamPosition', channel, epochHistory, lastOffset: leaderState!.committed };
    for (const peer of this.interestedPeers(channel)) if (peer.session !== null) peer.outbox.sendUnsequenced(frame);
    this.receivers.onStreamPosition(frame);
  }

  /** Delivers a message to the channel's local subscribers. The `StreamReceiver` calls this method in offset order. */
  deliverInOrder(message: Message): Delivered {
    this.presence.views.observe(message);
    return this.node.subscribers.deliverToChannel(this.node.channels.find(message.channel), message);
  }

  // ── operations ──

  /** Whether a history rule matches the channel. The answer does not depend on the state of the cluster. */
  has(channel: string): boolean {
    return this.ruleFor(channel) !== null;
  }
  /** Returns the channel's history rule, or null if it has none. */
  ruleFor(channel: string): HistoryRule | null {
    return this.policies.of(channel);
  }
  /** True if the ring has a node or will have one soon. False if all members are leaving and none is joining. */
  private get hasReplicas(): boolean {
    const { inView, view } = this.peers;
    return !view.ring.isEmpty || inView.some(({ isJoining }) => isJoining);
  }

  publish(
    message: Message,
    rule: HistoryRule,
    key: string | undefined,
    done: ((result: PublishResult) => void) | null,
  ): PublishRefusal | null {
    if (!this.hasReplicas)
      return notReady(
        `no node can store the history of ${message.channel} because all nodes are shutting down; retry when a node is ready`,
      );
    const refusal = this.isDurable(message.channel, rule) ? this.durable!.refusal(message.channel) : null;
    return refusal ?? this.producer.publish(message, rule, key, done);
  }

  subscribe(
    subscriber: Subscriber,
    channel: string,
    since: Since | null,
    allowDegraded: boolean,
    done: (outcome: SubscribeOutcome) => void,
  ): void {
    if (!this.hasReplicas) return done({ ok: false, reason: 'leaving' });
    if (channelOfPresenceStream(channel) === null)
      return this.recoveries.subscribe(subscriber, channel, since, allowDegraded, done);
    this.recoveries.subscribe(subscriber, channel, since, allowDegraded, (outcome) => {
      this.presence.views.subscribed(channel, subscriber, outcome);
      done(outcome);
    });
  }
  /** Cancels a subscribe that is still recovering. Returns false if there is none. */
  cancel(subscriber: Subscriber, channel: string): boolean {
    return this.recoveries.cancel(subscriber, channel);
  }
  /**
   * Returns the channels that the subscriber is recovering. They count as subscriptions but deliver no live messages
   * yet.
   */
  recovering(subscriber: Subscriber): ReadonlySet<string> {
    return this.recoveries.channelsOf(subscriber);
  }

  /**
   * Delivers a message from the leader. Pattern subscribers receive it immediately, and channel subscribers receive it
   * in order without gaps.
   */
  deliver(channel: ChannelState | undefined, message: Message): Delivered {
    const { subscribers } = this.node;
    const receiver = this.receivers.find(message.channel);
    if (receiver === undefined) return subscribers.deliver(channel, message);
    return subscribers.deliverToPatterns(message, receiver.receive(message));
  }

  /** Called when the channel gets its first local subscriber. `ended` is called when the last one leaves. */
  began(channel: string): void {
    if (this.policies.of(channel) !== null) this.receivers.add(channel);
  }
  ended(channel: string): void {
    this.receivers.remove(channel);
  }

  /**
   * Returns the position of the last message delivered locally, or null if it is unknown or there are no local
   * subscribers.
   */
  positionOf(channel: string): Position | null {
    return this.receivers.find(channel)?.position ?? null;
  }

  /** Reads the messages after a position, or the newest ones. `done` is called once. */
  read(channel: string, query: HistoryQuery, done: (outcome: HistoryOutcome) => void): void {
    if (!this.hasReplicas) return done({ ok: false, reason: 'unavailable' });
    const deps = {
      read: this.reader.read.bind(this.reader),
      messages: (response: ReadReply) => messagesOf(channel, response),
    };
    const request = this.readRequest(channel, query.since ?? null);
    new PagedRead(deps, request, query, this.context.tuning.historyHeldBytes, done).start();
  }

  /** Purges all committed messages of the channel. Calls `done(false)` if the replicas do not all confirm in time. */
  remove(channel: string, done: (purged: boolean) => void): void {
    if (!this.hasReplicas) return done(false);
    this.reader.read({ ...this.readRequest(channel, null), what: 'remove' }, (response) => done(response !== null));
  }

  /** Requests the member list from the leader of the presence stream `name`. */
  members(
    name: string,
    limit: number,
    done: (position: Position, snapshot: Uint8Array) => void,
    failed: () => void,
  ): void {
    this.reader.read({ ...this.readRequest(name, null), what: 'members', limit }, (response) => {
      const snapshot = response?.entries[0];
      if (response === null || snapshot === undefined) failed();
      else done(positionAt(response.epochHistory, response.lastOffset), snapshot.data);
    });
  }

  // ── cluster events ──

  /** Called when a session starts, before the view is announced in it. */
  sessionBegan(peer: Peer): void {
    if (this.policies.hash !== '') peer.outbox.sendControl({ kind: 'historyRules', hash: this.policies.hash });
    this.durable?.agent.sessionBegan(peer);
    this.producer.retry();
    this.reader.retry(peer);
    if (peer.inView) this.receivers.check(peer, null);
  }

  sessionLost(peer: Peer): void {
    this.reportSender.sessionLost(peer);
    this.reports.clear(peer);
    this.leadership.sessionLost(peer);
    this.policyCheck.sessionLost(peer);
  }

  viewChanged(): void {
    this.producer.viewProgressed();
    this.pacer.viewChanged(this.streams.size);
    this.reportSender.viewChanged();
    this.policyCheck.compare();
    this.leadership.viewChanged();
    this.receivers.viewChanged();
    this.durable?.agent.requestRoster();
    this.retryRequests();
  }

  /** Continues the transfer of idle streams. Later steps come first, so that fewer streams are unpacked at a time. */
  private resumeTransfer(): void {
    this.replicator.pumpAll();
    this.leadership.check();
    this.reportSender.sendPages();
    this.reports.requestPages();
    this.leadership.scan();
  }

  /** Resends the pending publishes and reads whose leader has changed. */
  retryRequests(): void {
    this.producer.retry();
    this.reader.retry(null);
  }

  /**
   * Called when the peer announces a view. Its earlier replica reports are discarded, because it will send new ones.
   */
  announced(peer: Peer): void {
    this.reports.clear(peer);
    this.leadership.clearReports(peer);
  }
  synced(peer: Peer): void {
    this.producer.viewProgressed();
    this.policyCheck.compare();
    this.replicator.synced(peer.nodeId);
    this.check();
  }
  /** Called at the end of a tick in which views or acknowledgements were received. */
  check(): void {
    this.leadership.check();
    this.durable?.agent.term?.leadership.check();
  }
  /** Passes batched entries and acknowledgements to the outboxes at the end of a tick. */
  gather(): void {
    this.replicator.flush();
    this.replica.flush();
    this.durable?.flush();
    this.reports.flush();
  }
  /** Called when messages from the peer may have been lost. */
  missed(channel: string | null, peer: Peer): void {
    this.receivers.check(peer, channel);
  }
  /** Returns the steps that must precede the sync barrier. There are none if the reports can follow it. */
  *reportReplicaState(only: Peer | null): Generator<null, void> {
    if (!this.reportSender.begin(only)) yield* this.replica.reportState(only);
  }

  control(peer: Peer, frame: HistoryControlFrame): void {
    switch (frame.kind) {
      case 'historyRules':
        return this.policyCheck.onHistoryRules(peer, frame.hash);
      case 'replicaState':
        return this.leadership.onReplicaState(peer, frame);
      case 'reportRequest':
        return this.reportSender.onReportRequest(peer, frame);
      case 'reportProgress':
        this.reports.onReportProgress(peer, frame);
        this.replicator.pump(peer.nodeId);
        return this.node.flusher.checkSoon();
    }
  }

  data(peer: Peer, frame: DataFrame & HistoryDataFrame): void {
    switch (frame.kind) {
      case 'append':
        return this.onAppend(peer, frame);
      case 'appended':
        return this.producer.onAppended(peer, frame);
      case 'replicate':
        return this.replica.onReplicate(peer, frame);
      case 'notifyOffset':
        return this.replica.onNotifyOffset(peer, frame);
      case 'replicateAck':
        return this.replicator.onReplicateAck(peer, frame);
      case 'dropReplica':
        return this.replica.onDropReplica(peer, frame);
      case 'dropReplicaAck':
        return this.replicator.onDropReplicaAck(peer, frame);
      case 'fetchLog':
        return this.replica.onFetchLog(peer, frame);
      case 'fetchLogResponse':
        return this.leadership.onFetchLogResponse(peer, frame);
      case 'read':
        return this.onRead(peer, frame);
      case 'readAnswer':
        return this.reader.onReadAnswer(peer, frame);
      case 'streamPosition':
        return this.receivers.onStreamPosition(frame);
      case 'durableBatch':
        return this.durable?.receive(peer, frame);
    }
  }

  private onAppend(peer: Peer, frame: DataFrame & { readonly kind: 'append' }): void {
    const { session } = peer;
    const { id } = frame;
    this.append(peer, frame, ({ outcome, epoch, offset, success, fail, unconfirmed }) => {
      if (peer.session !== session) return;
      peer.outbox.sendUnsequenced({ kind: 'appended', id, outcome, epoch, offset, success, fail, unconfirmed });
    });
  }

  private onRead(peer: Peer, { kind: _, id, ...request }: DataFrame & { readonly kind: 'read' }): void {
    const { session } = peer;
    this.serveRead(request, (response) => {
      if (peer.session === session) peer.outbox.sendUnsequenced({ kind: 'readAnswer', id, ...response });
    });
  }

  // ── shutdown ──

  /** Returns true once a leaving node has no pending publishes and has transferred all its streams (rule 18). */
  handedOver(): boolean {
    if (this.producer.waiting > 0) return false;
    if (!this.hasReplicas) return true;
    if (this.durable !== null && !this.durable.handedOver()) return false;
    return !this.streams.holdsAny;
  }

  /** A measure of the transfer work that a leaving node has left. It decreases as the transfer makes progress. */
  get untransferred(): number {
    return this.streams.size + this.reportSender.remaining;
  }

  stop(): void {
    this.producer.stop();
    this.reader.stop();
    this.recoveries.stop();
    this.receivers.stop();
    this.streams.stop();
    this.durable?.stop();
  }

  // ── introspection ──

  explain(channel: string): StreamReport {
    const durable = this.isDurable(channel) ? this.durable : null;
    const stream = (durable ?? this).streams.find(channel);
    const stored = stream !== undefined && stream.epochHistory.length > 0 ? stream : null;
    const keepers = (durable ?? this).replicasOf(channel);
    // A former leader keeps its state until the stream is accessed or the background scan reaches it.
    const isReplaced =
      durable === null && stored?.checkedViewDigest !== this.peers.digest && keepers[0] !== this.context.selfId;
    return {
      channel,
      keepers,
      leads: !isReplaced && (stored?.leaderState?.ready ?? false),
      position: stored && positionAt(stored.epochHistory, stored.leaderState?.committed ?? stored.lastOffset),
      entries: stored?.log.length ?? 0,
      bytes: stored?.log.size ?? 0,
      copy: stored && {
        lineage: stored.epochHistory.map(({ epoch, from, unverified }) => ({ epoch, from, loose: unverified })),
        top: stored.lastOffset,
        first: stored.firstOffset,
      },
    };
  }

  counts(): HistoryCounts {
    const { size, entries, bytes } = this.durable?.streams ?? { size: 0, entries: 0, bytes: 0 };
    return {
      streams: this.streams.size + size,
      entries: this.streams.entries + entries,
      bytes: this.streams.bytes + bytes,
      leading: this.leadership.leading + (this.durable?.agent.term?.leadership.led.size ?? 0),
      publishesWaiting: this.producer.waiting,
      readsWaiting: this.reader.waiting,
      recoveriesWaiting: this.recoveries.waiting,
    };
  }
}
