/**
 * Durable history on one node. It loads the store, and passes publishes and reads to the current term. Publishing,
 * recovery and delivery are shared with channels in memory (history.ts). See docs/internals/durability.md.
 */

import type { CoreContext } from '../../context.js';
import type { DurableBatch } from '../../frames/durable.js';
import type { Peer } from '../../peers/peer.js';
import { notReady, overloaded, type PublishRefusal } from '../../publish-refusal.js';
import type { GroupCounts, GroupOwner, ReplicationGroup } from '../leader/group.js';
import { APPEND_REFUSED, type AppendRequest } from '../leader/leader.js';
import { MemoryLogReader } from '../leader/memory-log-reader.js';
import { PageLoader } from '../leader/page-loader.js';
import { READ_REFUSED, type ReadReply, type ReadRequest } from '../leader/read-handler.js';
import type { AppendCallback } from '../log/leader-state.js';
import { Capacity } from './capacity.js';
import { DiskIdentity } from './disk-identity.js';
import type { DurableRules } from './durable-rules.js';
import { DurableStreams } from './durable-streams.js';
import { Journal } from './journal.js';
import { openRosters } from './roster.js';
import { RosterAgent } from './roster-agent.js';
import type { StorageStatus } from './status.js';
import type { Store } from './store.js';
import { Term, type TermDefinition } from './term.js';

const TICK_MS = 1000;

export class DurableGroup implements ReplicationGroup {
  readonly isDurable = true;
  readonly journal: Journal;
  readonly identity: DiskIdentity;
  readonly streams: DurableStreams;
  readonly pages: PageLoader;
  readonly capacity: Capacity;
  readonly agent: RosterAgent;
  /** The rules of the nodes in the latest roster. They outlive its term. */
  private rules: DurableRules | null = null;
  private wasDamaged = false;
  private cancelTimer = (): void => {};

  constructor(
    private readonly context: CoreContext,
    private readonly owner: GroupOwner,
    private readonly store: Store,
  ) {
    this.journal = new Journal(store, context.clock);
    this.identity = new DiskIdentity(context.selfId, this.journal, owner.host.ports.random);
    this.streams = new DurableStreams(this.journal, store, context.clock, context.tuning);
    this.pages = new PageLoader(context, new MemoryLogReader());
    this.capacity = new Capacity(context, store);
    this.agent = new RosterAgent(context, owner, this);
  }

  /** Loads the store. The node must not join a cluster before this. */
  start(): void {
    const { wasDamaged, records } = this.store.load();
    const loadedAt = { wall: this.store.wallTime(), now: this.context.clock.now() };
    for (const { id, record } of records) {
      this.journal.lastId = id;
      if (record.kind === 'node') this.identity.load(id, record);
      else this.streams.load(id, record, loadedAt);
    }
    if (this.identity.diskId === '') this.identity.renew(wasDamaged);
    this.wasDamaged = this.identity.replacesDamaged;
    this.tick();
  }

  stop(): void {
    this.cancelTimer();
    this.agent.coordinator.stop();
    this.journal.stop();
  }

  createTerm(definition: TermDefinition): Term {
    const term = new Term(definition, this.context, this.owner, {
      streams: this.streams,
      pages: this.pages,
      journal: this.journal,
      transferred: () => this.agent.coordinator.stateChanged(),
      failed: ({ nodeId: member }, why) => {
        this.context.log.warn('durable replication failed; forming a new roster', { member, why });
        this.agent.requestRoster();
      },
    });
    this.rules = term.rules;
    return term;
  }

  private tick(): void {
    this.cancelTimer = this.context.clock.after(TICK_MS, () => this.tick());
    this.measure();
    if (this.capacity.checkRetirement()) this.agent.requestRoster();
    this.agent.term?.expiry.step();
  }

  private measure(): void {
    const { bytes } = this.streams;
    this.owner.reserveMemory(bytes);
    if (this.capacity.measure(bytes)) this.agent.coordinator.stateChanged();
  }

  // ── the publishing node ──

  /** Returns true if another node treats the channel as durable while the nodes' rules differ. */
  isDurableElsewhere(channel: string): boolean {
    return this.rules?.differ === true && this.rules.includes(channel);
  }

  /** Returns the channel's replicas with the leader first, or an empty array while no term is active. */
  replicasOf(channel: string): readonly string[] {
    const { term } = this.agent;
    return term?.isActive ? term.replicasOf(channel) : [];
  }

  /** Returns why a publish cannot succeed soon, or null. A publish waits for a roster that is about to form. */
  refusal(channel: string): PublishRefusal | null {
    const { term, obstacle } = this.agent;
    if (obstacle !== null) return notReady(`the durable channel ${channel} is waiting: ${obstacle.text}`);
    const missing = term?.witnesses.missing(channel) ?? [];
    if (missing.length > 0)
      return notReady(`the durable channel ${channel} is waiting for its replicas on ${missing.join(', ')}`);
    const full = this.fullReplicaOf(channel);
    if (full === undefined) return null;
    return overloaded(
      `${full} has no room for the durable channel ${channel}; its disk is nearly full or it has reached historyBytes`,
    );
  }

  private fullReplicaOf(channel: string): string | undefined {
    const { full } = this.agent;
    if (full.length === 0 && !this.capacity.isFull) return undefined;
    return this.replicasOf(channel).find((nodeId) =>
      nodeId === this.context.selfId ? this.capacity.isFull : full.includes(nodeId),
    );
  }

  // ── the leader and the replicas ──

  append(peer: Peer | null, request: AppendRequest, respond: AppendCallback): void {
    const { term } = this.agent;
    if (term === null || this.fullReplicaOf(request.channel) !== undefined) respond(APPEND_REFUSED);
    else term.leader.append(peer, request, respond);
  }

  read(request: ReadRequest, reply: (response: ReadReply) => void): void {
    const { term } = this.agent;
    // A read creates the channel, which needs room too.
    const hasNoRoom = this.capacity.isFull && this.streams.find(request.channel) === undefined;
    if (term === null || (hasNoRoom && term.leadership.transfer !== 'running')) reply(READ_REFUSED);
    else term.readHandler.read(request, reply);
  }

  receive(peer: Peer, batch: DurableBatch): void {
    this.agent.term?.receive(peer, batch);
  }

  // ── cluster events ──

  sessionBegan(peer: Peer): void {
    this.agent.sessionBegan(peer);
  }

  viewChanged(): void {
    this.agent.requestRoster();
  }

  check(): void {
    this.agent.term?.leadership.check();
  }

  /** Passes the batched segments to the outboxes at the end of a tick. */
  flush(): void {
    this.agent.term?.flush();
    this.measure();
  }

  /** Returns true once a leaving node has transferred its channels, or all that can be transferred. */
  handedOver(): boolean {
    const { obstacle, transfer } = this.agent;
    return transfer !== 'running' || (obstacle !== null && obstacle.reason !== 'unreachable');
  }

  // ── introspection ──

  inspect(channel: string): ReturnType<ReplicationGroup['inspect']> {
    const stream = this.streams.find(channel);
    return { stream, leads: stream?.leaderState?.ready ?? false };
  }

  counts(): GroupCounts {
    const { size, entries, bytes } = this.streams;
    return { streams: size, entries, bytes, leading: this.agent.term?.leadership.led.size ?? 0 };
  }

  status(): StorageStatus {
    const { identity, streams } = this;
    const { term, obstacle, missing, full, transfer } = this.agent;
    const roster = openRosters(identity.rosters).at(-1);
    const states = { running: 'transferring', blocked: 'degraded', complete: 'settled' } as const;
    return {
      diskId: identity.diskId,
      clusterId: identity.rosters?.clusterId ?? null,
      state: term?.isActive ? states[transfer] : 'waiting',
      obstacle,
      term: roster?.number ?? 0,
      members: roster?.members ?? [],
      missing,
      full,
      wasDamaged: this.wasDamaged,
      channels: streams.size,
      entries: streams.entries,
      bytes: streams.bytes,
      waitingChannels: term?.isActive ? this.countWaiting(term) : streams.size,
    };
  }

  private countWaiting({ witnesses, leadership }: Term): number {
    if (witnesses.isComplete) return leadership.stale.size;
    return (
      leadership.stale.size + this.streams.stored().filter(({ name }) => witnesses.missing(name).length > 0).length
    );
  }
}
