/**
 * One node of the mesh, as the process (src/node/) and the simulator hold it. Its parts are listed in components.ts. The way of a
 * publish is router.ts, of a subscribe subscription-registry.ts and interest.ts, of a member membership.ts.
 */

import { ClientIds } from '../client-id.js';
import { IDEMPOTENCY } from '../features.js';
import type { Frame, MemberRecord } from '../frames/index.js';
import type { HistoryQuery } from '../history/client/query.js';
import type { HistoryCounts, StreamReport } from '../history/history.js';
import type { MeshOptions } from '../mesh-options.js';
import type { ChannelExplanation, DepartedMember, MeshCounts, PeerReport, Phase } from '../mesh-status.js';
import type {
  HistoryOutcome,
  Message,
  NotAnswered,
  Position,
  PresenceOutcome,
  PublishOptions,
  PublishResult,
  RecoveryResult,
  RpcOutcome,
  SubscribeOptions,
  SubscribeOutcome,
} from '../message.js';
import type { Peer } from '../peers/peer.js';
import type { RpcHandler } from '../peers/rpc.js';
import type { Cancel, Lane, LinkEnd, LinkEvents, LinkId, Ports, PresenceIdentity, Subscriber } from '../ports.js';
import type { PresenceChangeEntry } from '../presence/entry-codec.js';
import type { PresenceSink } from '../presence/notifier.js';
import type { PresenceCounts } from '../presence/presence.js';
import type { ChannelTraffic } from '../routing/channel-stats.js';
import { explain } from '../routing/explain.js';
import { MeshComponents } from './components.js';
import { GracefulLeave } from './graceful-leave.js';
import { NotReadyLogger } from './not-ready-logger.js';
import { countsOf, departedMembers, membersOf } from './status.js';

const NO_HISTORY: RecoveryResult = { position: null, recovered: false, reason: 'no_history', replay: [] };

/** A node that is ready looks at its lanes less often than one that joins or leaves: each look wakes an idle process. */
const READY_WATCH = 4;

export class Mesh implements LinkEvents {
  readonly nodeId: string;
  /** Random number of this process, 1 .. 2^31-1. */
  readonly boot: number;
  phase: Phase = 'joining';

  protected readonly parts: MeshComponents;
  /** The graceful leave, once it has begun. */
  leaving: GracefulLeave | null = null;
  private onReady: () => void = () => {};
  /** The living process that has taken this node's name; null while none has. */
  replacedBy: MemberRecord | null = null;
  private onReplaced: () => void = () => {};
  private reportGap: (channel: string | null, peer: string, why: string) => void = () => {};
  private readonly clientIds: ClientIds;
  /** The state of the peers (`Peers.changes`) for which every waiting subscribe was looked at. */
  private lookedAt = -1;
  private reminder: NotReadyLogger | null = null;
  /**
   * A message came back from each peer: this node can be reached, and clients may come. They stay when one link breaks later: the
   * nodes at both of its ends would else go, and with the way between two sites all nodes of both.
   */
  private hasHeardAll = false;

  constructor(
    options: MeshOptions,
    private readonly ports: Ports,
  ) {
    this.nodeId = options.node.nodeId;
    this.boot = ports.random.uint32() & 0x7fffffff || 1;
    this.clientIds = new ClientIds(this.boot, () => [
      ...(ports.sockets.ids?.() ?? []),
      ...this.parts.subscribers.ids(),
    ]);
    this.parts = new MeshComponents(options, ports, this);
  }

  // ── life ──

  /** Says where the HTTP API listens (host:port, for people and tools), where it was not known yet; before `start`. */
  setApiAddress(address: string): void {
    this.parts.membership.apiAt(address);
  }

  /** Joins through the seeds (host:port); none: begins a mesh of its own. `onReady` is called once, however this node becomes ready. */
  start(seeds: readonly string[], onReady: () => void): void {
    this.onReady = onReady;
    this.reminder = new NotReadyLogger(this.ports.clock, this.ports.log, () => this.parts.gate.reasons());
    this.parts.gate.start();
    this.parts.membership.start();
    this.parts.canaries.start();
    this.parts.dialer.start();
    this.parts.seeds.start(seeds);
    this.watch();
  }

  /** Those that may still bring something: also again, when everybody whom a joining node had met is gone. */
  private dialSeeds(): void {
    for (const address of this.parts.seeds.addresses())
      if (this.parts.gate.needs(address)) this.parts.dialer.want(address);
  }

  /** Leaves politely (rule 18). `drain` is called when clients should be closed, and calls its argument when they are. */
  leave(drain: (drained: () => void) => void, done: () => void): void {
    if (this.phase === 'leaving' || this.phase === 'left') return;
    this.phase = 'leaving';
    this.leaving = new GracefulLeave(this.parts, this.ports, this.parts.tuning.leaveStepMs, drain, () => {
      this.stop();
      done();
    });
    this.leaving.begin();
  }

  /** Ends at once, without a word to the others (a crash, for the simulator; the last step of a process). */
  stop(): void {
    if (this.phase === 'left') return;
    this.phase = 'left';
    const { seeds, dialer, membership, router, canaries, lookups, subscribers, traffic, turn, sessions, history } =
      this.parts;
    this.parts.deduplicator.stop();
    this.parts.keyReplicas.stop();
    history?.stop();
    for (const part of [seeds, dialer, membership, router, canaries, lookups, subscribers, traffic]) part.stop();
    turn.last();
    sessions.stop();
  }

  /** Calls `fn` when another living process turns out to have this node's name: this one has stopped, and its process is to end. */
  onNameTaken(fn: () => void): void {
    this.onReplaced = fn;
  }
  /** Stops this node because another running process has its node ID. Called by the membership. */
  replaced(by: MemberRecord): void {
    if (this.replacedBy !== null || this.phase !== 'ready') return;
    this.replacedBy = by;
    this.ports.log.error(`stopping because another process at ${by.address} uses the node ID ${this.nodeId}; give each node a unique node.id`);
    this.ports.clock.defer(() => {
      this.stop();
      this.onReplaced();
    });
  }

  /** Why this node is not ready, in words; empty when it is. */
  notReadyReasons(): string[] {
    if (this.replacedBy !== null) return [`another process at ${this.replacedBy.address} uses this node ID`];
    if (this.phase === 'joining') {
      const reasons = this.parts.gate.reasons();
      return reasons.length > 0 ? reasons : ['this node is about to finish joining'];
    }
    if (this.phase !== 'ready')
      return [this.phase === 'left' ? 'this node has left the cluster' : `this node is ${this.phase}`];
    if (this.hasHeardAll) return [];
    const silent = this.parts.peers.inView.filter((peer) => this.parts.canaries.lastEcho(peer) === null);
    this.hasHeardAll = silent.length === 0;
    const linked = silent.filter(({ session }) => session !== null);
    return linked.map((peer) => `waiting for the first response from ${peer.nodeId} on the data link`);
  }

  /** A client id for a new subscriber. */
  newClientId(): string {
    return this.clientIds.next();
  }

  // ── subscribe and publish ──

  /**
   * The subscriber gets what is published on the channel from now on, or on all channels of a pattern (`patternName`); `done` says
   * when the whole mesh knows (rule 5), perhaps before this returns; or why not: it has all the subscriptions that it may have
   * (Subscriber.maxSubscriptions; one that it has already counts once), the node is full, or the mesh did not answer in time.
   */
  subscribe(
    subscriber: Subscriber,
    channel: string,
    done: (outcome: SubscribeOutcome) => void,
    { allowDegraded = false, since }: SubscribeOptions = {},
  ): void {
    if (subscriber.isOpen === false) return done({ ok: false, reason: 'closed' });
    if (!this.isServing() || this.leaving?.draining) {
      return done({ ok: false, reason: this.phase === 'joining' ? 'not_ready' : 'leaving' });
    }
    const { history, subscribers } = this.parts;
    if (history?.has(channel)) return history.subscribe(subscriber, channel, since ?? null, allowDegraded, done);
    if (since === undefined) return subscribers.subscribe(subscriber, channel, allowDegraded, done);
    subscribers.subscribe(subscriber, channel, allowDegraded, (outcome) =>
      done(outcome.ok ? { ...outcome, history: NO_HISTORY } : outcome),
    );
  }
  /** False when it was not subscribed. A subscribe that still waits ends with `closed`. */
  unsubscribe(subscriber: Subscriber, channel: string): boolean {
    if (this.parts.history?.cancel(subscriber, channel)) return true;
    return this.parts.subscribers.unsubscribe(subscriber, channel);
  }
  /** From all channels, from all patterns, or from both. */
  unsubscribeAll(subscriber: Subscriber, kind?: 'channel' | 'pattern'): void {
    if (kind !== 'pattern') for (const name of this.recovering(subscriber)) this.unsubscribe(subscriber, name);
    this.parts.subscribers.unsubscribeAll(subscriber, kind);
  }
  /** Channels, and patterns under their names (`patternName`). */
  channelsOf(subscriber: Subscriber): string[] {
    return [...this.parts.subscribers.channelsOf(subscriber), ...this.recovering(subscriber)];
  }
  private recovering(subscriber: Subscriber): string[] {
    return [...(this.parts.history?.recovering(subscriber) ?? [])];
  }

  /** Channels and patterns (under their names) that have subscribers here, and how many each has. */
  subscriberCounts(): Iterable<readonly [name: string, subscribers: number]> {
    return this.parts.channels.subscriberCounts();
  }
  /** On this node, of that channel or pattern; those that the mesh has not acknowledged do not count. */
  subscribersOf(name: string): number {
    const audience = this.parts.channels.find(name)?.audience;
    if (!audience) return 0;
    const waits = [...(audience.waits?.values() ?? [])].flat();
    return audience.subscribers.size - waits.filter(({ fresh }) => fresh).length;
  }

  /** Whom a message of that channel would be handed to on this node, by the channel itself or by a pattern. */
  subscribersTo(channel: string): ReadonlySet<Subscriber> {
    return this.parts.subscribers.matching(channel);
  }

  /** Tells the subscribers that want to know (`Subscriber.gap`). `isFilled`: from its history, but not for those who hear the channel by a pattern. */
  notifyGap(channel: string | null, isFilled = false): void {
    const { subscribers } = this.parts;
    if (channel !== null) for (const one of subscribers.matching(channel, isFilled)) one.gap?.(channel);
    else for (const one of subscribers.toldOfGaps((name) => !this.hasHistory(name))) one.gap!(null);
  }

  /** Null when accepted, then `done` is called once, perhaps before this returns; else why not. `data` belongs to the mesh from here on. */
  publish(
    channel: string,
    data: Uint8Array,
    binary: boolean,
    done: ((result: PublishResult) => void) | null,
    options: PublishOptions = {},
  ): string | null {
    if (!this.isServing()) return `not ready: ${this.notReadyReasons().join('; ')}`;
    this.parts.traffic.published(channel);
    const message = { channel, data, binary, headers: options.headers };
    if (options.key === undefined && !this.parts.deduplicator.isBlocked(channel))
      return this.send(message, options, done);
    return this.deduplicate(message, options, done);
  }

  private deduplicate(
    message: Message,
    options: PublishOptions,
    done: ((result: PublishResult) => void) | null,
  ): string | null {
    if (!this.parts.supports(IDEMPOTENCY)) return this.send(message, options, done);
    return this.parts.deduplicator.publish(message, {
      key: options.key,
      stored: !options.skipHistory && this.hasHistory(message.channel),
      send: (finished) => this.send(message, options, finished),
      done,
    });
  }

  private send(
    message: Message,
    { key, skipHistory, steps, allNodes }: PublishOptions,
    done: ((result: PublishResult) => void) | null,
  ): string | null {
    const { history, router } = this.parts;
    const rule = skipHistory ? null : history?.ruleFor(message.channel);
    if (!rule) return router.publish(message, done, steps, allNodes);
    router.entered();
    return history!.publish(message, rule, key, done);
  }

  private isServing(): boolean {
    return this.parts.gate.open && this.phase !== 'left' && this.replacedBy === null && !this.leaving?.drained;
  }

  // ── history ──

  /**
   * What is kept of a channel with history: the newest messages (100 unless `limit` says otherwise, 10,000 at most), or those
   * after `since`; oldest first, or newest first with `reverse`. `done` is called once.
   */
  history(channel: string, question: HistoryQuery, done: (outcome: HistoryOutcome) => void): void {
    if (!this.isServing()) return done({ ok: false, reason: 'not_ready' });
    if (!this.parts.history?.has(channel)) return done({ ok: false, reason: 'no_history' });
    this.parts.history.read(channel, question, done);
  }
  /**
   * Nothing that was published on the channel until now is kept any more, on any node; positions and live messages go on. `done` is
   * called once: with null, or why that is not known to have happened.
   */
  removeHistory(channel: string, done: (problem: NotAnswered | null) => void): void {
    if (!this.isServing()) return done('not_ready');
    if (!this.parts.history?.has(channel)) return done('no_history');
    this.parts.history.remove(channel, (isGone) => done(isGone ? null : 'unavailable'));
  }
  /** Up to where the channel's subscribers here have its messages; null: it has no history, no subscriber here, or nobody knows yet. */
  positionOf(channel: string): Position | null {
    return this.parts.history?.positionOf(channel) ?? null;
  }
  /** Whether messages of that channel are kept. */
  hasHistory(channel: string): boolean {
    return this.parts.history?.has(channel) ?? false;
  }
  /** This node's copy of a channel with history; null without any history here. */
  explainHistory(channel: string): StreamReport | null {
    return this.parts.history?.explain(channel) ?? null;
  }
  historyCounts(): HistoryCounts | null {
    return this.parts.history?.counts() ?? null;
  }

  // ── presence (docs/history.md) ──

  /** Whether the mesh knows who is on that channel. */
  hasPresence(channel: string): boolean {
    return this.parts.hasPresence(channel);
  }
  /** As whom a subscriber is shown from now on: on one channel that it is subscribed to, or on all, also later ones; null: not at all. */
  setPresence(subscriber: Subscriber, who: PresenceIdentity | null, channel?: string): void {
    this.parts.presence?.set(subscriber, who, channel);
  }
  /** Who is on the channel: at most `limit` of them (10,000), with 0 none but the counts. `done` is called once. */
  presence(channel: string, { limit }: { readonly limit?: number }, done: (outcome: PresenceOutcome) => void): void {
    const reason = this.noPresence(channel);
    if (reason === null) this.parts.presence!.list(channel, limit, done);
    else done({ ok: false, reason });
  }
  /** The same, and each change after it, until the returned function is called. */
  followPresence(
    channel: string,
    changed: (change: PresenceChangeEntry) => void,
    began: (outcome: PresenceOutcome) => void,
  ): Cancel {
    const reason = this.noPresence(channel);
    if (reason === null) return this.parts.presence!.follow(channel, changed, began);
    began({ ok: false, reason });
    return () => {};
  }
  private noPresence(channel: string): 'not_ready' | 'no_presence' | null {
    return !this.isServing() ? 'not_ready' : this.hasPresence(channel) ? null : 'no_presence';
  }
  /**
   * Hands over who came and who went on the channels that this node records; before `start`. Each event once in the whole mesh, and once
   * more under the same id where a sequencer ended before `done`.
   */
  onPresence(outside: PresenceSink): void {
    if (this.parts.presence !== null) this.parts.presence.herald.outside = outside;
  }
  presenceCounts(): PresenceCounts | null {
    return this.parts.presence?.counts() ?? null;
  }

  // ── requests to other nodes ──

  /** Asks another node (by id or boot; also itself), answered by its `answer` of that op. `done` is called once, later. */
  request(target: string | number, op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void): void {
    if (target === this.nodeId || target === this.boot) return this.parts.asks.requestSelf(op, body, done);
    const nodeId = typeof target === 'string' ? target : this.parts.membership.memberByBoot(target)?.nodeId;
    const peer = nodeId === undefined ? undefined : this.parts.peers.find(nodeId);
    if (peer === undefined) return this.parts.asks.refuse(done, 'no_such_node', `no node ${target} in this cluster`);
    this.parts.asks.request(peer, op, body, done);
  }
  handle(op: string, fn: RpcHandler): void {
    this.parts.asks.handle(op, fn);
  }

  /** Tells how late the event loop was, in milliseconds: a node that is slow itself suspects others more slowly (Lifeguard). */
  loopDelay(ms: number): void {
    this.parts.membership.loopDelay(ms);
  }

  // ── what is known ──

  /** Calls `fn` when messages from `peer` (empty: from anybody) may have been missed: on that channel, or on any (null). */
  onGap(fn: (channel: string | null, peer: string, why: string) => void): void {
    this.reportGap = fn;
  }
  /** Reports that messages from `peer` (null: any publisher) may have been missed. Called by the components. */
  raiseGap(channel: string | null, peer: Peer | null, why: string): void {
    if (peer !== null) {
      this.parts.history?.missed(channel, peer);
      // It was for nobody here.
      if (channel !== null && this.subscribersTo(channel).size === 0) return;
    }
    const nodeId = peer?.nodeId ?? '';
    this.ports.log.warn('messages may have been missed', { event: 'gap', peer: nodeId, channel, why });
    this.ports.meter.count('gaps_total');
    this.reportGap(channel, nodeId, why);
    this.notifyGap(channel, channel !== null && peer !== null && this.hasHistory(channel));
    if (channel !== null) this.parts.presence?.missed(channel, peer === null);
  }

  /** Returns the IDs of the members that are known not to support a protocol feature (features.ts). */
  membersLacking(feature: string): string[] {
    return this.parts.peers.lacking(feature).map((peer) => peer.nodeId);
  }

  self(): MemberRecord {
    return this.parts.membership.self();
  }
  digest(): string {
    return this.parts.peers.digest;
  }
  isViewAcked(): boolean {
    return this.parts.peers.isViewAcked();
  }
  members(): PeerReport[] {
    return membersOf(this.parts);
  }
  /** Members that ended lately, the last one first. */
  departedMembers(): DepartedMember[] {
    return departedMembers(this.parts);
  }
  explain(name: string): ChannelExplanation {
    const channel = this.parts.channels.find(name);
    const leased = channel ? this.parts.lookups.leased(channel) : null;
    return explain(name, channel, this.parts.channels.matching(name), this.parts.peers, leased);
  }
  /** This node's busiest channels; counted from the first look on, and as long as somebody looks. */
  traffic(): readonly ChannelTraffic[] {
    return this.parts.traffic.look();
  }
  counts(): MeshCounts {
    return countsOf(this.parts);
  }

  // ── links ──

  opened(link: LinkId, dialed: string | null, peer: string): void {
    this.parts.sessions.opened(link, dialed, peer);
  }
  received(link: LinkId, lane: Lane, frames: readonly Frame[]): void {
    this.parts.sessions.received(link, lane, frames);
  }
  drained(link: LinkId, lane: Lane): void {
    this.parts.peers.ofLink(link)?.outbox.drained(lane);
  }
  closed(link: LinkId, end: LinkEnd, text: string): void {
    this.parts.sessions.closed(link, end, text);
  }

  // ── inside ──

  /** Rule 12. An owner is in another view, which all are to acknowledge as well; nobody waits for who owns nothing yet. */
  private join(): void {
    const { gate, membership, peers } = this.parts;
    // The last owner is leaving: it has nobody else to hand over to.
    const isWanted = gate.knowsMesh() && peers.view.ring.owners('').length === 0;
    const isThrough = gate.open || gate.mayOpen();
    if ((isWanted || isThrough) && membership.turnInto('full')) return;
    if (!isThrough) return;
    gate.open = true;
    this.phase = 'ready';
    const seeds = gate.refusedSeeds();
    if (seeds.length > 0)
      this.ports.log.warn(
        'no seed accepted a connection, so this node started a new cluster; if a cluster is already running, check cluster.seeds',
        { event: 'bootstrapped', seeds },
      );
    this.ports.log.info('the mesh is ready', { members: peers.inView.length + 1 });
    this.onReady();
  }

  /** At the end of a turn in which something was heard of views and acknowledgements. */
  check(): void {
    const { peers, subscribers, history } = this.parts;
    if (this.phase === 'joining') this.join();
    if (peers.isViewAcked()) {
      // An owner's acknowledgement is looked at when it comes, for its channel only.
      if (this.lookedAt !== peers.changes) subscribers.reevaluateAll();
      this.lookedAt = peers.changes;
    }
    history?.check();
    this.leaving?.check();
  }

  /** Now and then: the gate's patience with silent seeds, and lanes that take nothing any more (rule 14). */
  private watch(): void {
    if (this.phase === 'left') return;
    const { watchMs } = this.parts.tuning;
    this.ports.clock.after(this.phase === 'ready' ? READY_WATCH * watchMs : watchMs, () => this.watch());
    this.parts.gate.tick();
    if (this.phase === 'joining') {
      this.dialSeeds();
      this.reminder?.tick();
    }
    if (this.phase !== 'ready') this.parts.turn.checkSoon();
    this.parts.neighbours.lookAfterLanes();
    this.parts.neighbours.relayAround();
  }
}
