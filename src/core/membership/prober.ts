/**
 * SWIM's failure detector. Probes one member per interval, first directly and then indirectly through other members,
 * and reports the result to membership.ts. It also answers pings and performs indirect probes for other members.
 */
import type { MemberRecord, MembershipFrame, Ping, PingAck, PingNack, PingRequest } from '../frames/index.js';
import type { Cancel, Clock, Random } from '../ports.js';
import { sample, shuffled } from '../util/random.js';
import type { LocalHealth } from './local-health.js';
import type { Timings } from './timing-profiles.js';

export interface ProberDeps {
  readonly clock: Clock;
  readonly random: Random;
  /** Returns false if the member has no session. */
  send(nodeId: string, frame: MembershipFrame): boolean;
  /** Returns the node IDs of the other live members. */
  others(): readonly string[];
  isOther(nodeId: string): boolean;
  /** Returns the updates to piggyback on a frame to the member. */
  updates(nodeId: string): readonly MemberRecord[];
  reached(nodeId: string, roundTripMs: number): void;
  unreached(nodeId: string): void;
}

interface Probe {
  readonly target: string;
  readonly seq: number;
  readonly startedAt: number;
  reached: boolean;
  expectedNacks: number;
  nacks: number;
  /** Called when every member that was asked has sent a nack. */
  onAllNacks?: () => void;
}

/** An indirect probe that this node performs for another member. */
interface IndirectProbe {
  readonly target: string;
  readonly requester: string;
  readonly requesterSeq: number;
  readonly cancelNack: Cancel;
}

/** The fraction of the probe timeout after which an indirect prober sends a nack, so that the nack arrives in time. */
const NACK_AFTER = 0.8;
/** Maximum number of concurrent indirect probes for other members. Further requests get a nack. */
const MAX_INDIRECT_PROBES = 1024;
/**
 * The expected number of members that probe a new suspect out of turn, so that the suspicion is confirmed or refuted
 * quickly.
 */
const EXPECTED_PROBERS = 6;
/**
 * A member that sent a ping or an ack within this many probe intervals is not probed, so one probe serves both nodes of
 * a pair. A higher value saves messages in meshes of up to about ten members, but detects failures later.
 */
const RECENT_CONTACT_INTERVALS = 3;
/**
 * The number of intervals during which a new member's missing session does not count as a failed probe, unless a dial to
 * it has failed. First dials are paced, so they can take a while on a busy node.
 */
const GRACE_INTERVALS = 10;

export class Prober {
  /**
   * The members left to probe in this round, taken from the end. Each round has a new random order (SWIM section 4.3).
   */
  private round: string[] = [];
  private readonly urgent = new Set<string>();
  /** The end of each new member's grace period. */
  private readonly newcomers = new Map<string, number>();
  /** The time of the last ping or ack from each member. */
  private readonly lastContact = new Map<string, number>();
  private readonly probes = new Map<number, Probe>();
  private readonly indirectProbes = new Map<number, IndirectProbe>();
  /** The probes that `probeNow` has started, by member. */
  private readonly extraProbes = new Map<string, { readonly startedAt: number; readonly cancel: Cancel }>();
  private current: Probe | null = null;
  private seq = 0;
  private cancelTick: Cancel = () => {};
  private cancelIndirect: Cancel = () => {};

  constructor(
    private readonly timings: Timings,
    private readonly health: LocalHealth,
    private readonly deps: ProberDeps,
  ) {}

  start(): void {
    this.tickAfter(this.deps.random.fraction() * this.timings.probeIntervalMs);
  }

  stop(): void {
    this.cancelTick();
    this.cancelIndirect();
    for (const indirectProbe of this.indirectProbes.values()) indirectProbe.cancelNack();
    this.indirectProbes.clear();
    for (const nodeId of this.extraProbes.keys()) this.endExtraProbe(nodeId);
    this.probes.clear();
  }

  /** Inserts a new member at a random position in the round, and cancels any probe of its previous identity. */
  joined(nodeId: string): void {
    this.newcomers.set(nodeId, this.deps.clock.now() + GRACE_INTERVALS * this.timings.probeIntervalMs);
    this.endExtraProbe(nodeId);
    if (this.current?.target === nodeId) {
      this.cancelIndirect();
      this.probes.delete(this.current.seq);
      this.current = null;
    }
    this.round.splice(Math.floor(this.deps.random.fraction() * (this.round.length + 1)), 0, nodeId);
  }

  /** Repeats an unanswered ping, which may have been lost with the previous link. */
  linkRestored(nodeId: string): void {
    if (this.current?.target === nodeId && !this.current.reached) this.ping(nodeId, this.current.seq);
  }

  /** Handles a failed dial or a broken link. It ends the member's grace period and the probes for other members. */
  linkLost(nodeId: string): void {
    this.newcomers.delete(nodeId);
    this.endExtraProbe(nodeId);
    for (const [seq, { target, requester, requesterSeq, cancelNack }] of this.indirectProbes) {
      if (target !== nodeId) continue;
      cancelNack();
      this.indirectProbes.delete(seq);
      this.deps.send(requester, { kind: 'pingNack', seq: requesterSeq });
    }
  }

  /** Schedules the member to be probed next, out of turn. */
  probeSoon(nodeId: string): void {
    this.urgent.add(nodeId);
  }

  /** Handles another node's suspicion. A few randomly chosen members probe the suspect next. */
  suspectedElsewhere(nodeId: string): void {
    if (this.deps.random.fraction() * this.deps.others().length < EXPECTED_PROBERS) this.urgent.add(nodeId);
  }

  /** Starts an indirect probe immediately. Calls `onAllNacks` if all the members that it asks report a failure. */
  probeIndirectly(nodeId: string, onAllNacks?: () => void): void {
    const probe = this.begin(nodeId);
    probe.onAllNacks = onAllNacks;
    this.indirect(probe);
    this.deps.clock.after(this.timings.probeIntervalMs, () => this.probes.delete(probe.seq));
  }

  /**
   * Probes the member at once, beside the regular probes, because a request is waiting for it. Only one such probe of a
   * member runs at a time, and none soon after a contact.
   */
  probeNow(nodeId: string): void {
    const { clock } = this.deps;
    const { probeTimeoutMs, probeIntervalMs } = this.timings;
    const quietMs = clock.now() - (this.lastContact.get(nodeId) ?? Number.NEGATIVE_INFINITY);
    if (this.extraProbes.has(nodeId) || quietMs < probeTimeoutMs || !this.deps.isOther(nodeId)) return;
    const probe = this.begin(nodeId);
    // A lost session has its own probes.
    if (!this.ping(nodeId, probe.seq)) return void this.probes.delete(probe.seq);
    const { multiplier } = this.health;
    const due = clock.now() + probeIntervalMs * multiplier;
    const cancelIndirect = clock.after(probeTimeoutMs * multiplier, () => this.indirect(probe));
    const cancelEnd = clock.after(probeIntervalMs * multiplier, () => {
      this.endExtraProbe(nodeId);
      const wasStalled = clock.now() - due >= probeTimeoutMs;
      if (!wasStalled && this.deps.isOther(nodeId)) this.deps.unreached(nodeId);
    });
    const cancel = (): void => {
      cancelIndirect();
      cancelEnd();
      this.probes.delete(probe.seq);
    };
    this.extraProbes.set(nodeId, { startedAt: clock.now(), cancel });
  }

  /** Returns true if the member has not responded to `probeNow` within the probe timeout. */
  isOverdue(nodeId: string): boolean {
    const probe = this.extraProbes.get(nodeId);
    return probe !== undefined && this.deps.clock.now() - probe.startedAt >= this.timings.probeTimeoutMs;
  }

  private endExtraProbe(nodeId: string): void {
    this.extraProbes.get(nodeId)?.cancel();
    this.extraProbes.delete(nodeId);
  }

  received(from: string, frame: Ping | PingAck | PingRequest | PingNack): void {
    if (frame.kind === 'ping' || frame.kind === 'pingAck') this.lastContact.set(from, this.deps.clock.now());
    if (frame.kind === 'ping') {
      this.deps.send(from, { kind: 'pingAck', seq: frame.seq, updates: this.deps.updates(from) });
    } else if (frame.kind === 'pingRequest') this.probeForPeer(from, frame);
    else if (frame.kind === 'pingAck') this.acked(frame.seq);
    else this.nacked(frame.seq);
  }

  private tickAfter(ms: number): void {
    const due = this.deps.clock.now() + ms;
    this.cancelTick = this.deps.clock.after(ms, () => this.tick(this.deps.clock.now() - due));
  }

  /** Evaluates the last probe and starts the next. `lateMs` is how late the timer fired. */
  private tick(lateMs: number): void {
    this.health.loopDelay(lateMs);
    const stalled = lateMs >= this.timings.probeTimeoutMs;
    if (this.current !== null) this.evaluate(this.current, stalled);
    const target = this.nextTarget();
    this.current = target === null ? null : this.begin(target);
    if (this.current !== null) this.direct(this.current);
    this.tickAfter(this.timings.probeIntervalMs * this.health.multiplier);
  }

  /** Reports a failed probe, unless this process was stalled and the ack may still be unread. */
  private evaluate(probe: Probe, stalled: boolean): void {
    this.cancelIndirect();
    this.probes.delete(probe.seq);
    if (probe.reached || stalled || !this.deps.isOther(probe.target)) return;
    this.health.probeFailed(probe.expectedNacks, probe.nacks);
    this.deps.unreached(probe.target);
  }

  private nextTarget(): string | null {
    for (const nodeId of this.urgent) {
      this.urgent.delete(nodeId);
      if (this.deps.isOther(nodeId)) return nodeId;
    }
    if (this.round.length === 0) {
      this.round = shuffled(this.deps.others(), this.deps.random);
      for (const nodeId of this.newcomers.keys()) this.isNewcomer(nodeId);
      for (const nodeId of this.lastContact.keys()) if (!this.deps.isOther(nodeId)) this.lastContact.delete(nodeId);
    }
    for (let nodeId = this.round.pop(); nodeId !== undefined; nodeId = this.round.pop()) {
      if (this.deps.isOther(nodeId) && !this.hadRecentContact(nodeId)) return nodeId;
    }
    return null;
  }

  /**
   * Returns true if a recent ping or ack makes it unnecessary to probe the member. An unhealthy node probes every
   * member, because only successful probes restore its local health.
   */
  private hadRecentContact(nodeId: string): boolean {
    const at = this.lastContact.get(nodeId) ?? Number.NEGATIVE_INFINITY;
    return (
      this.health.multiplier === 1 &&
      this.deps.clock.now() - at < RECENT_CONTACT_INTERVALS * this.timings.probeIntervalMs
    );
  }

  private begin(target: string): Probe {
    const probe: Probe = {
      target,
      seq: ++this.seq,
      startedAt: this.deps.clock.now(),
      reached: false,
      expectedNacks: 0,
      nacks: 0,
    };
    this.probes.set(probe.seq, probe);
    return probe;
  }

  private direct(probe: Probe): void {
    if (!this.ping(probe.target, probe.seq)) {
      if (!this.isNewcomer(probe.target)) return this.indirect(probe);
      this.probes.delete(probe.seq);
      this.current = null;
      return;
    }
    this.cancelIndirect = this.deps.clock.after(this.timings.probeTimeoutMs * this.health.multiplier, () =>
      this.indirect(probe),
    );
  }

  private indirect(probe: Probe): void {
    const candidates = this.deps.others().filter((nodeId) => nodeId !== probe.target);
    for (const helper of sample(candidates, this.timings.indirectProbes, this.deps.random)) {
      const updates = this.deps.updates(helper);
      if (this.deps.send(helper, { kind: 'pingRequest', seq: probe.seq, target: probe.target, updates }))
        probe.expectedNacks += 1;
    }
  }

  /** Returns true during the member's grace period, and removes the entry afterwards. */
  private isNewcomer(nodeId: string): boolean {
    const until = this.newcomers.get(nodeId);
    if (until !== undefined && until > this.deps.clock.now()) return true;
    this.newcomers.delete(nodeId);
    return false;
  }

  /** Without the `seq` of a probe, a missing ack has no effect. */
  ping(target: string, seq = ++this.seq): boolean {
    return this.deps.send(target, { kind: 'ping', seq, updates: this.deps.updates(target) });
  }

  private probeForPeer(requester: string, { seq: requesterSeq, target }: PingRequest): void {
    const nack = (): void => void this.deps.send(requester, { kind: 'pingNack', seq: requesterSeq });
    const seq = ++this.seq;
    if (this.indirectProbes.size >= MAX_INDIRECT_PROBES || !this.ping(target, seq)) return nack();
    const cancelNack = this.deps.clock.after(this.timings.probeTimeoutMs * NACK_AFTER, () => {
      this.indirectProbes.delete(seq);
      nack();
    });
    this.indirectProbes.set(seq, { target, requester, requesterSeq, cancelNack });
  }

  private acked(seq: number): void {
    const indirectProbe = this.indirectProbes.get(seq);
    if (indirectProbe !== undefined) {
      indirectProbe.cancelNack();
      this.indirectProbes.delete(seq);
      this.deps.send(indirectProbe.requester, {
        kind: 'pingAck',
        seq: indirectProbe.requesterSeq,
        updates: this.deps.updates(indirectProbe.requester),
      });
      return;
    }
    const probe = this.probes.get(seq);
    if (probe === undefined || probe.reached) return;
    probe.reached = true;
    if (probe === this.current) this.cancelIndirect();
    this.endExtraProbe(probe.target);
    this.health.probeSucceeded();
    this.deps.reached(probe.target, this.deps.clock.now() - probe.startedAt);
  }

  private nacked(seq: number): void {
    const probe = this.probes.get(seq);
    if (probe !== undefined && ++probe.nacks === probe.expectedNacks) probe.onAllNacks?.();
  }
}
