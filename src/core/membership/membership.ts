/**
 * Who belongs to the mesh, as this node sees it: the table of members, and what changes it (news, probes, lost links). The
 * view that follows from it is peers/view.ts. SWIM with Lifeguard; docs/routing.md "Identity and view" and rules 11, 12 and
 * 18. Which record wins is member.ts; sessions and announcements are the mesh's.
 */
import type { Identity, MemberRecord, MembershipFrame } from '../frames/index.js';
import type { Clock, LinkEnd, Log, Meter, Random } from '../ports.js';
import { Gossiper } from './gossip.js';
import { LocalHealth } from './local-health.js';
import {
  isLive,
  isUnconfirmedDeath,
  precedence,
  RESTART_GENERATION_STEP,
  sameIdentity,
  serialAdd,
  serialCompare,
} from './member.js';
import { Prober } from './prober.js';
import { SuspicionTimers } from './suspicion.js';
import type { Timings } from './timing-profiles.js';
import { type Ended, Tombstones } from './tombstones.js';

export type MembershipSelf = Pick<MemberRecord, 'nodeId' | 'address' | 'api' | 'version' | 'boot'>;

export interface MembershipDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly meter: Meter;
  /** On that member's control stream; false when there is no session with it. */
  send(nodeId: string, frame: MembershipFrame): boolean;
  /**
   * Records have changed. Called at the end of the turn, once for all that happened in it. `returned`: names that came back
   * from the dead in it, as the same process.
   */
  changed(returned: ReadonlySet<string>): void;
  /** Somebody who was never a member here is dead. */
  heardOfEnd(record: MemberRecord): void;
  /** This node has passed its join gate. */
  isReady(): boolean;
  /** Another living process has this node's name, and outranks it: this one is to end. May be called again. */
  replaced(by: MemberRecord): void;
}

/** Ends of members that `records` tells of, newest first, so that both sides of a healed partition learn what was said of them. */
const TOLD_TOMBSTONES = 128;

export class Membership {
  private me: MemberRecord;
  /** Live members, oneself included until it has left. */
  private readonly table = new Map<string, MemberRecord>();
  private readonly byBoot = new Map<number, string>();
  private readonly tombstones: Tombstones;
  private readonly suspects: SuspicionTimers;
  private readonly health: LocalHealth;
  private readonly prober: Prober;
  private readonly spread: Gossiper;
  /** When the record of each name that is known last changed, in changes of this table. */
  private readonly changedAt = new Map<string, number>();
  private changeNumber = 0;
  private lastTold: { since: number; at: number; records: readonly MemberRecord[] } = { since: 0, at: 0, records: [] };
  private changing = false;
  /** Names that came back from the dead in this turn, as the same process. */
  private returned = new Set<string>();
  /** Names of `table` but one's own; null when it must be made again. */
  private otherNames: readonly string[] | null = null;

  constructor(
    self: MembershipSelf,
    timings: Timings,
    private readonly deps: MembershipDeps,
  ) {
    this.me = { ...self, gen: 0, incarnation: 0, state: 'alive', role: 'leaving', accuser: '' };
    this.keep(this.me);
    this.tombstones = new Tombstones(timings.tombstoneMs, timings.tombstones, (nodeId) =>
      this.changedAt.delete(nodeId),
    );
    this.health = new LocalHealth(timings.probeTimeoutMs / 2);
    this.suspects = new SuspicionTimers(timings, deps.clock, (nodeId, refused) => this.expired(nodeId, refused));
    const shared = {
      clock: deps.clock,
      random: deps.random,
      send: (nodeId: string, frame: MembershipFrame) => this.deps.send(nodeId, frame),
      others: () => this.others(),
    };
    this.spread = new Gossiper(timings, { ...shared, records: () => this.records() });
    this.prober = new Prober(timings, this.health, {
      ...shared,
      isOther: (nodeId) => nodeId !== this.me.nodeId && this.table.has(nodeId),
      news: (nodeId) => this.newsFor(nodeId),
      reached: (nodeId) => this.suspects.reached(nodeId),
      unreached: (nodeId) => this.suspect(nodeId),
    });
  }

  /** Says where the HTTP API listens; before `start`, because a port may be known only once it is bound. */
  apiAt(address: string): void {
    this.me = { ...this.me, api: address };
    this.keep(this.me);
  }

  start(): void {
    this.prober.start();
    this.spread.start();
  }

  stop(): void {
    this.prober.stop();
    this.spread.stop();
    this.suspects.closeAll();
  }

  self(): MemberRecord {
    return this.me;
  }

  /** Members that are not dead and have not left, this node included until it has. */
  live(): Iterable<MemberRecord> {
    return this.table.values();
  }
  /** The newest record of that name, dead or left ones included; ahead of the view by at most one turn. */
  member(nodeId: string): MemberRecord | undefined {
    return this.table.get(nodeId) ?? this.tombstones.get(nodeId);
  }
  /** The live member that is this process. */
  memberByBoot(boot: number): MemberRecord | undefined {
    const nodeId = this.byBoot.get(boot);
    return nodeId === undefined ? undefined : this.table.get(nodeId);
  }

  /** All live members and the newest tombstones: what HELLO, ACCEPT, REJECT, ANN and a state exchange tell. */
  records(): MemberRecord[] {
    return [...this.table.values(), ...this.tombstones.newest(TOLD_TOMBSTONES)];
  }
  /** Counts the changes of the table, suspicions included. */
  changeCount(): number {
    return this.changeNumber;
  }
  /** Those of `records` that changed since the count was `count`. All peers are asked about at once, mostly with one count. */
  recordsSince(count: number): readonly MemberRecord[] {
    if (count === 0) return this.records();
    if (this.lastTold.since !== count || this.lastTold.at !== this.changeNumber) {
      this.lastTold = { since: count, at: this.changeNumber, records: this.changedSince(count) };
    }
    return this.lastTold.records;
  }
  private changedSince(count: number): MemberRecord[] {
    const changed = [...this.changedAt].filter(([, at]) => at > count);
    return changed.map(([nodeId]) => this.member(nodeId)!);
  }
  /** Members that ended within the last `ms`. */
  endedWithin(ms: number, limit: number): Ended[] {
    return this.tombstones.ended(this.deps.clock.now() - ms, limit);
  }
  /** Why that member is gone, for people; empty when it is not. */
  whyGone(nodeId: string): string {
    return this.tombstones.why(nodeId);
  }
  tombstoneCount(): number {
    return this.tombstones.size;
  }

  /** True when that identity may not come in: it ended, or a newer process or generation of its name is known. Answer ACCUSED. */
  isTombstoned(identity: Identity): boolean {
    const known = this.member(identity.nodeId);
    if (known === undefined) return false;
    if (sameIdentity(known, identity)) return !isLive(known);
    return (
      serialCompare(
        known.boot === identity.boot ? known.gen : serialAdd(known.gen, RESTART_GENERATION_STEP),
        identity.gen,
      ) > 0
    );
  }

  /** Takes in what another node told of members. */
  merge(records: readonly MemberRecord[]): void {
    for (const record of records) {
      if (record.nodeId === this.me.nodeId) this.hearOfMyself(record);
      else this.hearOf(record);
    }
  }

  received(from: string, frame: MembershipFrame): void {
    if (frame.kind === 'state') {
      this.merge(frame.members);
      if (!frame.reply) this.deps.send(from, { kind: 'state', reply: true, members: this.records() });
      return;
    }
    if (frame.kind !== 'pingNack') {
      this.merge(frame.updates);
      this.correct(from, frame.updates);
    }
    if (frame.kind !== 'gossip') this.prober.received(from, frame);
  }

  /** Who says that this node is suspected may have missed its refutation, which is news for a short time only: it is told again. */
  private correct(from: string, updates: readonly MemberRecord[]): void {
    const isOld = (record: MemberRecord) =>
      record.state === 'suspect' && sameIdentity(record, this.me) && precedence(record, this.me) < 0;
    if (isLive(this.me) && updates.some(isOld)) this.deps.send(from, { kind: 'gossip', updates: [this.me] });
  }

  /**
   * The link to a member broke or could not be opened. `refused` proves that nobody listens there: suspicion begins at once
   * and is short, unless somebody else still reaches it. So after a reset both sides should dial, whoever dials usually.
   */
  linkLost(nodeId: string, end: LinkEnd): void {
    if (nodeId === this.me.nodeId || !this.table.has(nodeId)) return;
    if (end !== 'refused') return this.prober.probeSoon(nodeId);
    this.suspect(nodeId);
    this.suspects.refused(nodeId);
    this.prober.askAround(nodeId);
  }

  /** There is a session with that member again. A suspect learns of it at once, so that it can refute. */
  linkRestored(nodeId: string): void {
    this.suspects.reached(nodeId);
    this.prober.linkRestored(nodeId);
    const record = this.table.get(nodeId);
    if (record?.state === 'suspect') this.deps.send(nodeId, { kind: 'gossip', updates: [record] });
  }

  /** The event loop was blocked for at most so long since the last report. */
  loopDelay(ms: number): void {
    this.health.loopDelay(ms);
  }

  /** Somebody answered ACCUSED to that identity: if it is still mine, I go on under the next generation. */
  accused(identity: Identity = this.me): void {
    if (sameIdentity(identity, this.me) && isLive(this.me)) this.raise(serialAdd(this.me.gen));
  }

  /** An owner (rule 12, last step but one), or none any more (rule 18, first step); still in the view. False when it was that before. */
  turnInto(role: MemberRecord['role']): boolean {
    if (this.me.role === role) return false;
    this.become({ ...this.me, role, incarnation: serialAdd(this.me.incarnation) });
    return true;
  }

  /** Rule 18, last step: tells every member and falls silent. Close the links after it. */
  left(): void {
    if (!isLive(this.me)) return;
    this.me = { ...this.me, state: 'left' };
    this.stop();
    for (const nodeId of this.others()) this.deps.send(nodeId, { kind: 'gossip', updates: [this.me] });
  }

  /** Addresses to try again now and then, so that partitions heal: of dead members, and seeds that no live member has. */
  candidates(seeds: readonly string[] = []): string[] {
    this.tombstones.sweep(this.deps.clock.now());
    const alive = new Set([...this.table.values()].map((member) => member.address));
    const dead = this.tombstones.newest(TOLD_TOMBSTONES).filter((member) => member.state === 'dead');
    const addresses = new Set([...seeds, ...dead.map((member) => member.address)]);
    return [...addresses].filter((address) => !alive.has(address));
  }

  private hearOf(record: MemberRecord): void {
    const known = this.member(record.nodeId);
    if (known !== undefined && isUnconfirmedDeath(record, known)) {
      this.prober.probeSoon(record.nodeId);
      if (this.deps.send(record.nodeId, { kind: 'gossip', updates: [record] })) return;
    }
    const order = known === undefined ? 1 : precedence(record, known);
    if (order > 0) this.apply(record, known);
    else if (order === 0 && record.state === 'suspect') this.confirm(record);
  }

  /** News about this very node: refuted with a higher incarnation or, when it is said to be dead, generation. */
  private hearOfMyself(record: MemberRecord): void {
    if (!isLive(this.me)) return;
    if (record.boot !== this.me.boot) return this.hearOfNamesake(record);
    if (precedence(record, this.me) <= 0) return;
    if (sameIdentity(record, this.me) && isLive(record)) {
      this.health.refuted();
      this.deps.meter.count('refutations_total', 1, 'suspicion');
      this.become({ ...this.me, incarnation: serialAdd(record.incarnation) });
    } else this.raise(serialAdd(record.gen));
  }

  /**
   * Another process of this name. Who joins is the newer one, and goes above it. Who was ready and is outranked by a living one is
   * the older one, awake again; but what is said to live at this node's own address is its predecessor, known late.
   */
  private hearOfNamesake(record: MemberRecord): void {
    const above = serialAdd(record.gen, RESTART_GENERATION_STEP);
    if (!this.deps.isReady()) {
      if (serialCompare(above, this.me.gen) > 0) this.raise(above);
    } else if (precedence(record, this.me) > 0) {
      if (isLive(record) && record.address !== this.me.address) this.deps.replaced(record);
      else this.raise(above);
    }
  }

  private raise(gen: number): void {
    this.deps.log.info('this name is known as dead or from an earlier process; going on under a new generation', {
      gen,
    });
    this.deps.meter.count('refutations_total', 1, 'death');
    this.become({ ...this.me, gen, incarnation: 0 });
  }

  private become(me: MemberRecord): void {
    this.me = me;
    this.keep(me);
    this.spread.add(me);
    this.changes();
  }

  private suspect(nodeId: string): void {
    const known = this.table.get(nodeId);
    if (known === undefined) return;
    const suspected: MemberRecord = { ...known, state: 'suspect', accuser: this.me.nodeId };
    if (known.state === 'suspect') this.confirm(suspected);
    else this.apply(suspected, known);
  }

  private confirm(record: MemberRecord): void {
    if (!this.suspects.confirm(record.nodeId, record.accuser)) return;
    this.keep(record);
    this.spread.add(record);
  }

  private expired(nodeId: string, refused: boolean): void {
    const known = this.table.get(nodeId);
    if (known === undefined) return;
    const why = refused ? 'its process is gone, nobody listens at its address' : 'it did not answer in time';
    this.apply({ ...known, state: 'dead', accuser: this.me.nodeId }, known, why);
  }

  /** `record` overrides what is known of that member. */
  private apply(record: MemberRecord, known: MemberRecord | undefined, why = whyGone(record)): void {
    const { nodeId } = record;
    this.suspects.close(nodeId);
    if (known !== undefined) this.byBoot.delete(known.boot);
    if (isLive(record)) {
      this.tombstones.remove(nodeId);
      if (known === undefined || !sameIdentity(record, known)) this.prober.joined(nodeId);
      if (known?.state === 'dead' && known.boot === record.boot) this.returned.add(nodeId);
      this.keep(record);
    } else {
      this.table.delete(nodeId);
      this.tombstones.add(record, this.deps.clock.now(), known !== undefined, why);
      if (known === undefined && record.state === 'dead') this.deps.heardOfEnd(record);
      this.mark(nodeId);
    }
    if (record.state === 'suspect') {
      this.suspects.open(nodeId, record.accuser, this.table.size);
      if (record.accuser !== this.me.nodeId) this.prober.suspectedElsewhere(nodeId);
      this.deps.meter.count('suspicions_total');
      this.deps.log.info('member suspected', { event: 'suspected', member: nodeId, accuser: record.accuser });
    } else if (known?.state === 'suspect' && isLive(record)) {
      this.deps.log.info('member answered after all', { event: 'cleared', member: nodeId });
    }
    // The end of somebody never met is no news to anybody.
    if (isLive(record) || known !== undefined) this.spread.add(record);
    this.changes();
  }

  private keep(record: MemberRecord): void {
    this.table.set(record.nodeId, record);
    this.byBoot.set(record.boot, record.nodeId);
    this.mark(record.nodeId);
  }

  private mark(nodeId: string): void {
    this.changedAt.set(nodeId, ++this.changeNumber);
  }

  private others(): readonly string[] {
    this.otherNames ??= [...this.table.keys()].filter((nodeId) => nodeId !== this.me.nodeId);
    return this.otherNames;
  }

  /** Whoever is suspected, or held for dead, is always told so first, and can refute (Lifeguard's buddy system). */
  private newsFor(nodeId: string): MemberRecord[] {
    const news = this.spread.take();
    const record = this.member(nodeId);
    return record === undefined || record.state === 'alive' || news.includes(record) ? news : [record, ...news];
  }

  private changes(): void {
    this.otherNames = null;
    if (this.changing) return;
    this.changing = true;
    this.deps.clock.defer(() => this.reportNow());
  }

  /** Reports what changed in this turn already now: before something is said that must not be older than it. */
  reportNow(): void {
    if (!this.changing) return;
    this.changing = false;
    const { returned } = this;
    this.returned = new Set();
    this.deps.changed(returned);
  }
}

/** Where others told of it. */
function whyGone({ state, accuser }: MemberRecord): string {
  return state === 'left' ? 'it said goodbye' : `${accuser || 'another node'} found that it does not answer`;
}
