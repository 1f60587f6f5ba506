/**
 * The replication of durable channels under one roster. A term ends permanently when the members or any session among them
 * change, so its components never have to recover from a lost frame.
 */

import type { CoreContext } from '../../context.js';
import type { DurableBatch, LogSegment } from '../../frames/durable.js';
import type { HistoryRule } from '../../mesh-options.js';
import type { Peer } from '../../peers/peer.js';
import type { Ring } from '../../peers/ring.js';
import type { GroupOwner } from '../leader/group.js';
import { Leader } from '../leader/leader.js';
import type { PageLoader } from '../leader/page-loader.js';
import type { ReplicationProtocol } from '../leader/protocol.js';
import { ReadHandler } from '../leader/read-handler.js';
import type { Stream } from '../log/stream.js';
import { DurableLeadership } from './durable-leadership.js';
import { DurableReplica } from './durable-replica.js';
import { DurableReplicator } from './durable-replicator.js';
import { DurableRules } from './durable-rules.js';
import type { DurableStreams } from './durable-streams.js';
import { Expiry } from './expiry.js';
import type { Journal } from './journal.js';
import { type Disk, openRosters, type Roster, type RosterLog, ringOf } from './roster.js';
import { TermLink } from './term-link.js';
import { Witnesses } from './witnesses.js';

/** The facts that all nodes of a term agree on. */
export interface TermDefinition {
  /** The term's roster is the last one in the log. */
  readonly log: RosterLog;
  /** All nodes that take part, including those that store no replicas because they are leaving. */
  readonly participants: readonly Disk[];
  /** Each distinct `history` setting of the participants. */
  readonly ruleSets: readonly (readonly HistoryRule[])[];
}

export interface TermDeps {
  readonly streams: DurableStreams;
  readonly pages: PageLoader;
  readonly journal: Journal;
  /** Called when this node has taken over all channels that it can. */
  transferred(): void;
  /** Called when replication cannot continue in this term. */
  failed(peer: Peer, why: string): void;
}

export class Term implements ReplicationProtocol {
  readonly isDurable = true;
  readonly roster: Roster;
  readonly number: number;
  /** True once every participant has synced the roster. */
  isActive = false;
  isSettled = false;
  hasEnded = false;
  readonly streams: DurableStreams;
  readonly pages: PageLoader;
  readonly journal: Journal;
  /** The links to the other participants, by node ID. */
  readonly links = new Map<string, TermLink>();
  readonly witnesses: Witnesses;
  readonly rules: DurableRules;
  readonly leadership: DurableLeadership;
  readonly replicator: DurableReplicator;
  readonly replica: DurableReplica;
  readonly leader: Leader;
  readonly readHandler: ReadHandler;
  readonly expiry: Expiry;
  private readonly ring: Ring;
  private hasTransferred = false;

  constructor(
    readonly definition: TermDefinition,
    context: CoreContext,
    private readonly owner: GroupOwner,
    private readonly deps: TermDeps,
  ) {
    const { log, participants, ruleSets } = definition;
    this.roster = openRosters(log).at(-1)!;
    this.number = this.roster.number;
    this.ring = ringOf(this.roster);
    this.streams = deps.streams;
    this.pages = deps.pages;
    this.journal = deps.journal;
    for (const { nodeId } of participants)
      if (nodeId !== context.selfId)
        this.links.set(nodeId, new TermLink(this.number, owner.host.peers.find(nodeId)!, () => this.flushSoon()));
    this.witnesses = new Witnesses(log, participants);
    this.rules = new DurableRules(ruleSets);
    this.leadership = new DurableLeadership(this, context, owner);
    this.replicator = new DurableReplicator(this, context.clock);
    this.replica = new DurableReplica(this, context);
    this.leader = new Leader(context, owner, this);
    this.readHandler = new ReadHandler(context, owner.host, this);
    this.expiry = new Expiry(this, context, (channel) => owner.host.channels.hasSubscribers(channel));
  }

  /** Returns the node IDs of the channel's replicas, with the leader first. */
  replicasOf(channel: string): readonly string[] {
    return this.ring.replicas(channel);
  }
  diskIdOf(nodeId: string): string {
    return this.definition.participants.find((disk) => disk.nodeId === nodeId)!.diskId;
  }
  rulesDiffer({ name }: Stream): boolean {
    return !this.rules.allAgreeOn(name);
  }

  activate(): void {
    this.isActive = true;
    this.replica.report();
  }

  end(): void {
    this.hasEnded = true;
    this.leadership.end();
  }

  transferred(): void {
    if (this.hasTransferred) return;
    this.hasTransferred = true;
    this.deps.transferred();
  }

  flushSoon(): void {
    this.owner.host.flusher.flushHistorySoon();
  }
  flush(): void {
    this.replicator.flush();
    for (const link of this.links.values()) link.flush();
  }

  /** Rule D4: only batches of the current term are applied, so a replaced leader cannot commit. */
  receive(peer: Peer, batch: DurableBatch): void {
    const link = this.links.get(peer.nodeId);
    if (link === undefined || batch.term !== this.number) return;
    if (!link.receive(batch)) return this.deps.failed(peer, 'a batch is missing');
    for (const segment of batch.segments) {
      if (this.hasEnded) return;
      if (!this.apply(peer, link, segment))
        return this.deps.failed(peer, `a segment (${segment.action}) does not fit the replica of ${segment.channel}`);
    }
    if (batch.id !== 0) this.journal.afterSync(() => link.acknowledge(batch.id));
    for (const summary of batch.reports) this.leadership.onReport(peer.nodeId, summary);
    if (batch.hasReported) this.leadership.onReportsEnded(peer.nodeId);
  }

  private apply(peer: Peer, link: TermLink, segment: LogSegment): boolean {
    const { action, channel, entries } = segment;
    if (action === 'fetched') return this.leadership.onFetched(channel, link.unstage(entries));
    if (action !== 'stage') return this.replicasOf(channel)[0] === peer.nodeId && this.replica.apply(link, segment);
    link.stage(entries);
    return true;
  }
}
