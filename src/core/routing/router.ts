/**
 * The path of a publish, in order: publish, route, forward, deliver and count (rules 1, 6, 7, 13, 14 and 17). A message
 * from a peer is delivered locally and never forwarded.
 */

import type { Publish } from '../frames/index.js';
import type { Membership } from '../membership/membership.js';
import type { Tuning } from '../mesh-options.js';
import type { Message, TraceStep } from '../message/message.js';
import type { PublishResult } from '../message/outcome.js';
import type { PublishRefusal } from '../message/publish-refusal.js';
import { recordDrop } from '../monitoring/drop-reasons.js';
import type { Peer } from '../peers/peer.js';
import type { PeerTable } from '../peers/peer-table.js';
import { PublishTracker, TracingPublishTracker } from '../peers/publish-tracker.js';
import type { Counted } from '../peers/send-queue.js';
import type { Cancel, Delivered, Ports } from '../ports.js';
import type { Timeouts } from '../timeouts.js';
import { timeoutAfterIo } from '../util/timeout.js';
import { TokenBucket } from '../util/token-bucket.js';
import type { ChannelState, FoundRoute, Queued, RouteCallbacks, RouteEntry } from './channel-state.js';
import type { ChannelTable } from './channel-table.js';
import type { Forwarding, Lookups } from './lookup.js';
import type { LossReports } from './loss-reports.js';
import type { Owners } from './owners.js';
import { planAsOwner, planFlood, planFromLookup, type RoutePlan, recipients } from './recipients.js';

/** The number of timeout checks per `publishTimeoutMs`. */
const EXPIRY_STEPS = 20;
/** One in this many publishes is timed for the histogram. */
const TIMED = 16;

export interface RouteOptions extends RouteCallbacks {
  /** Receives a trace. */
  readonly steps?: TraceStep[];
  /** See `PublishOptions.allNodes`. */
  readonly allNodes?: boolean;
  /** The result of a batch lookup that was sent after the publish began. It saves the regular lookup. */
  readonly route?: FoundRoute | null;
}

const NO_OPTIONS: RouteOptions = {};

/** The parts of the node that are constructed after the router. */
export interface RouterHost {
  readonly lookups: Lookups;
  readonly lossReports: Pick<LossReports, 'routed'>;
  readonly membership: Pick<Membership, 'stateOf' | 'probeNow'>;
  /** Returns true if the nodes with disks have agreed that the peer is silent, and it has sent nothing since. */
  isConfirmedSilent(peer: Peer): boolean;
  /** Delivers a routed message to the local subscribers. */
  deliver(channel: ChannelState | undefined, message: Message): Delivered;
}

export class Router implements Forwarding {
  private published = 0;
  private accepted = 0;
  private readonly floods: TokenBucket;
  /** Cancels the timeout check, which repeats while publishes are in flight. */
  stop: Cancel = () => {};
  private watching = false;

  constructor(
    private readonly channels: ChannelTable,
    private readonly peers: PeerTable,
    private readonly owners: Pick<Owners, 'owns' | 'ownsName' | 'ownsAll'>,
    private readonly node: RouterHost,
    private readonly ports: Pick<Ports, 'clock' | 'log' | 'meter'>,
    private readonly limits: Pick<Tuning, 'publishTimeoutMs' | 'floodsPerSecond' | 'floodBurst'> & Timeouts,
  ) {
    this.floods = new TokenBucket(limits.floodsPerSecond, limits.floodBurst, ports.clock.now());
  }

  // ── Publish ──

  /**
   * Returns the refusal if the publish is rejected at once. Otherwise it returns null, and `done` receives the result once,
   * possibly synchronously.
   */
  publish(
    message: Message,
    done: ((result: PublishResult) => void) | null,
    options: RouteOptions = NO_OPTIONS,
  ): PublishRefusal | null {
    const pending = done === null ? null : this.countsFor(done, options.steps);
    const channel = this.channels.find(message.channel);
    const queued: Queued = { message, pending, allNodes: options.allNodes, wait: null };
    const problem = this.route(channel, queued, this.validRows(options.route));
    if (problem !== null) return problem;
    const isStored = message.position !== undefined;
    if (!isStored) this.entered();
    const { success, fail } = this.node.deliver(channel, message);
    if (queued.wait !== null && !isStored && success + fail === 0) queued.wait.refusable = options;
    else if (success + fail === 0) options.onRouted?.(null);
    else options.onRouted?.(null, queued.wait === null ? 'afterForwarding' : 'beforeForwarding');
    pending?.settle(success, fail, this.peers.selfId);
    return null;
  }

  /**
   * Delivers a stored message that `publish` has refused to the local subscribers only. The peers are notified of the drop,
   * so that they fetch the message from the history.
   */
  abandon(message: Message): void {
    recordDrop(this.ports, 'lookup_queue_full', { channel: message.channel });
    this.reportLoss(message, null);
    this.node.deliver(this.channels.find(message.channel), message);
  }

  /** Counts a publish that entered at this node, including one that goes to a history leader instead of this router. */
  entered(): void {
    this.published++;
    this.watch();
  }

  // ── Route: choose the recipients (rules 6 and 7) ──

  /**
   * Returns true if a message that is published now would be neither delivered here nor sent to a peer. A node that does
   * not own the channel needs a route to prove that, and must pass the same route to `publish`.
   */
  hasNoRecipient(name: string, route?: FoundRoute | null): boolean {
    const { peers, channels } = this;
    const channel = channels.find(name);
    if (channel?.localSubscribers || channel?.publisher?.queue.length) return false;
    const found = this.validRows(route);
    if (found === null && !this.owners.ownsName(name)) return false;
    const { rows, uncertain } = found === null ? planAsOwner(channel, peers) : planFromLookup(found, peers);
    return rows.length === 0 && uncertain.length === 0 && channels.matching(name).length === 0;
  }

  /** Rule 7: a route is used only if no view, announcement or session has changed since its lookup began. */
  private validRows(route: FoundRoute | null | undefined): readonly RouteEntry[] | null {
    return route && route.peerChanges === this.peers.changes ? route.rows : null;
  }

  /**
   * An owner routes from its own directory. Other nodes use a lease or a lookup. An owner also uses the lookup queue if
   * earlier publishes are still in it (to preserve order) or if its flood budget is exhausted.
   */
  private route(
    channel: ChannelState | undefined,
    queued: Queued,
    found: readonly RouteEntry[] | null,
  ): PublishRefusal | null {
    if (!channel?.publisher?.queue.length) {
      if (this.peers.inView.length === 0) {
        this.recordRouted(queued.message);
        return null;
      }
      if (found?.length === 0 && this.forwardTo(found, queued)) return null;
      if (this.owners.ownsAll() || (channel !== undefined && this.owners.owns(channel))) {
        if (this.forwardAsOwner(channel, queued)) return null;
      }
    }
    return this.node.lookups.publish(channel ?? this.channels.get(queued.message.channel), queued, found);
  }

  forwardAsOwner(channel: ChannelState | undefined, queued: Queued): boolean {
    return this.forwardInBudget(planAsOwner(channel, this.peers), queued);
  }

  /** Forwards according to a lookup response or a lease. */
  forwardTo(rows: readonly RouteEntry[], queued: Queued): boolean {
    return this.forwardInBudget(planFromLookup(rows, this.peers), queued);
  }

  forwardToAll(queued: Queued): boolean {
    if (!this.mayFlood()) return false;
    this.forwardBy(planFlood(this.peers), queued);
    return true;
  }

  /** Refuses a publish that has had no effect, so that its publisher can retry. Any other publish is reported as lost. */
  giveUp({ message, pending, wait }: Queued, refusal: PublishRefusal): void {
    if (pending === null || !wait?.refusable) return this.reportLoss(message, pending);
    pending.refuse(refusal);
    // A traced publish has a tracker even if its publisher does not wait, and would therefore not see the refusal.
    if (pending instanceof TracingPublishTracker) this.reportLoss(message, null);
  }

  /** Reports every routable member as unconfirmed, and notifies it of the drop. */
  private reportLoss(message: Message, pending: PublishTracker | null): void {
    this.recordRouted(message);
    for (const { nodeId, sendQueue, isRoutable } of this.peers.inView) {
      if (!isRoutable) continue;
      sendQueue.refuse(message.channel);
      pending?.expect(nodeId);
      pending?.unconfirm(nodeId, 1);
    }
  }

  /**
   * Records a publish for the loss reports (rule 19). A stored message needs no report, because peers fetch it from the
   * history.
   */
  private recordRouted({ channel, position }: Message): void {
    if (position === undefined) this.node.lossReports.routed(channel);
  }

  forwardInBudget(plan: RoutePlan, queued: Queued): boolean {
    if (this.isWide(plan.uncertain) && !this.mayFlood()) return false;
    this.forwardBy(plan, queued);
    return true;
  }

  /** Returns true if `peers` are most of a large view, in which case the send counts as a flood. */
  private isWide(peers: readonly Peer[]): boolean {
    return peers.length > this.peers.view.shape.replicateAllUpTo && peers.length * 2 > this.peers.inView.length;
  }

  /** Takes a token from the flood budget (rule 17). Returns false if there is none. */
  private mayFlood(): boolean {
    const may = this.floods.take(this.ports.clock.now()) === 0;
    if (may) this.ports.meter.count('floods_total');
    return may;
  }

  // ── Forward: one frame per node, sent at the end of the iteration ──

  private forwardBy(plan: RoutePlan, { message, pending, allNodes }: Queued): void {
    this.recordRouted(message);
    const patterns = this.channels.matching(message.channel);
    if (allNodes) this.forwardToOthers(plan, patterns, message);
    if (plan.rows.length === 0 && plan.uncertain.length === 0 && patterns.length === 0) return;
    this.watch();
    recipients(plan, patterns, (peer, row) => this.forward(peer, row, message, pending));
  }

  /**
   * Sends a copy to each connected peer that is not a recipient. These copies are not counted, so an unresponsive peer
   * cannot delay the publisher.
   */
  private forwardToOthers(plan: RoutePlan, patterns: readonly ChannelState[], message: Message): void {
    const others = new Set(this.peers.inView);
    recipients(plan, patterns, (peer) => others.delete(peer));
    this.watch();
    for (const peer of others) if (peer.isRoutable && peer.session !== null) this.forward(peer, null, message, null);
  }

  private forward(peer: Peer, row: Counted | null, message: Message, pending: PublishTracker | null): void {
    const open = peer.session !== null;
    if (open || peer.resumable) {
      // The message is also queued for a peer that is disconnected or silent, but the publisher does not wait for its
      // counts (rules 13 and 16).
      const isAwaited = open && !(peer.sendQueue.isOverdue ? this.isSilent(peer) : this.node.isConfirmedSilent(peer));
      const taken = peer.sendQueue.publish(message, isAwaited ? pending : null, row);
      if (!taken) recordDrop(this.ports, 'peer_queue_full', { peer: peer.nodeId });
      if (taken && isAwaited) return;
    } else peer.sendQueue.refuse(message.channel);
    pending?.expect(peer.nodeId);
    pending?.unconfirm(peer.nodeId, row?.lastCount ?? 1);
  }

  // ── Deliver to local subscribers ──

  /** Delivers a message from a peer and records its counts. */
  onPublish(peer: Peer, frame: Publish): void {
    const { channel, binary, data, epoch, offset, headers } = frame;
    const message = epoch === '' ? frame : { channel, binary, data, position: { epoch, offset }, headers };
    const { success, fail } = this.node.deliver(this.channels.find(channel), message);
    peer.inbox.count(success, fail);
  }

  // ── Count: publish-tracker.ts sums the peers' acknowledgements, and timeouts are checked here ──

  private countsFor(done: (result: PublishResult) => void, steps: TraceStep[] | undefined): PublishTracker {
    if (steps !== undefined) return new TracingPublishTracker(done, steps, () => this.ports.clock.now());
    return new PublishTracker(this.accepted++ % TIMED === 0 ? this.timed(done) : done);
  }

  private timed(done: (result: PublishResult) => void): (result: PublishResult) => void {
    const began = this.ports.clock.now();
    return (result) => {
      this.ports.meter.observe('publish_seconds', (this.ports.clock.now() - began) / 1000);
      done(result);
    };
  }

  private watch(): void {
    if (this.watching) return;
    this.watching = true;
    this.stop = timeoutAfterIo(this.ports.clock, this.limits.publishTimeoutMs / EXPIRY_STEPS, this.expire);
  }

  private readonly expire = (): void => {
    this.watching = false;
    this.flushPublishCount();
    const now = this.ports.clock.now();
    const { countsMs, silentCountsMs, stalledRequestMs } = this.limits;
    for (const peer of this.peers.all()) {
      if (!peer.sendQueue.expire(now, this.isSilent(peer) ? silentCountsMs : countsMs)) continue;
      this.watch();
      if (peer.sendQueue.hasWaitedSince(now - stalledRequestMs)) this.node.membership.probeNow(peer.nodeId);
    }
  };

  private isSilent(peer: Peer): boolean {
    if (this.node.membership.stateOf(peer.nodeId) !== 'suspect') return false;
    const silentMs = this.ports.clock.now() - peer.inbox.receivedAt;
    return silentMs >= this.limits.silentPeerMs || this.node.isConfirmedSilent(peer);
  }

  private flushPublishCount(): void {
    if (this.published > 0) this.ports.meter.count('publishes_total', this.published);
    this.published = 0;
  }
}
