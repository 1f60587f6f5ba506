/**
 * The parts of the history of one node and what each is given: a list to read from top to bottom, as core/mesh/components.ts is for the node.
 * What they are told of the world is history.ts.
 */

import type { StreamPosition } from '../frames/history.js';
import type { HistoryRule, Tuning } from '../mesh-options.js';
import type { Message, Position, PublishResult } from '../message.js';
import type { Peer } from '../peers/peer.js';
import type { PeerTable } from '../peers/peer-table.js';
import type { Delivered, Ports } from '../ports.js';
import type { SafetyRule } from '../safety-rules.js';
import { StreamReceivers } from './client/followers.js';
import { Producer } from './client/producer.js';
import { Reader } from './client/reader.js';
import type { FollowerDeps } from './client/receiver.js';
import { type LocalSubscriptions, RecoveryCoordinator } from './client/recovery.js';
import { InternalStreams, type InternalStreamWriter } from './internal-streams.js';
import { HistoryPolicies } from './policy.js';
import { PolicyMismatchDetector } from './policy-check.js';
import { positionAt } from './position.js';
import { Leader } from './replication/leader.js';
import { Leadership } from './replication/leadership.js';
import { ReadHandler, type ReadReply, type ReadRequest } from './replication/read-handler.js';
import { Replica, type ReplicasOf } from './replication/replica.js';
import { Replicator } from './replication/replicator.js';
import type { Stream } from './storage/stream.js';
import { StreamStore } from './storage/stream-store.js';

/** What the history asks of the rest of the node. */
export interface HistoryDeps {
  readonly boot: number;
  readonly peers: PeerTable;
  readonly seats: LocalSubscriptions;
  /** Routes as an owner does, with its position. */
  route(message: Message, done: (result: PublishResult) => void): string | null;
  /** To the local subscribers of the channel, and how many they are. */
  deliver(message: Message): Delivered;
  audience(channel: string): number;
  /** Peers that are interested in the channel, as its owner knows. */
  interested(channel: string): readonly Peer[];
  gap(channel: string, why: string): void;
  /** This node's view is one of the mesh, not of some that are about to join it (membership/join-gate.ts). */
  knowsMesh(): boolean;
  readonly author: InternalStreamWriter;
  /** `gather` is to be called at the end of the turn. */
  gatherSoon(): void;
}

const NO_LIMIT = 1_000_000;

/** What all parts are made from; set before the fields of History are. */
class HistoryBase {
  readonly selfId: string;
  readonly clock: Ports['clock'];
  readonly meter: Ports['meter'];
  readonly log: Ports['log'];
  readonly boot: number;
  readonly rules: HistoryPolicies;

  constructor(
    rules: readonly HistoryRule[],
    protected readonly parts: HistoryDeps,
    ports: Pick<Ports, 'clock' | 'meter' | 'log'>,
    protected readonly tuning: Tuning,
    protected readonly without: SafetyRule | undefined,
  ) {
    this.clock = ports.clock;
    this.meter = ports.meter;
    this.log = ports.log;
    this.boot = parts.boot;
    this.selfId = parts.peers.selfId;
    this.rules = new HistoryPolicies(rules);
  }

  readonly keepers: ReplicasOf = (channel) => this.parts.peers.view.ring.replicas(channel);

  readonly peerOf = (nodeId: string): Peer | undefined => this.parts.peers.find(nodeId);

  readonly later = (ms: number, fn: () => void): void => void this.clock.after(ms, fn);
}

export class Workings extends HistoryBase {
  readonly streams = new StreamStore(this.clock, this.meter, this.tuning, (channel) => this.rules.of(channel), {
    selfId: this.selfId,
    digest: () => this.parts.peers.digest,
    keepers: this.keepers,
    isHeard: (channel) => this.parts.audience(channel) > 0 || this.parts.interested(channel).length > 0,
  });

  readonly keeper: Replica = new Replica(
    this.streams,
    () => this.parts.peers.view.ring,
    this.clock,
    this.selfId,
    this.peerOf,
    this.without !== 'history-fence',
    (stream) => this.succession.close(stream),
    this.parts.gatherSoon,
  );

  readonly copies: Replicator = new Replicator(
    {
      selfId: this.selfId,
      peerOf: this.peerOf,
      isSynced: (peer) => peer.synced === this.parts.peers.digest,
      progressed: (stream) => this.sequencer.commit(stream),
      flushSoon: this.parts.gatherSoon,
    },
    this.keeper,
    this.tuning,
    this.without !== 'history-forget',
  );

  readonly succession: Leadership = new Leadership(
    this.streams,
    this.copies,
    {
      commit: (stream) => this.sequencer.commit(stream),
      remove: (stream, lead, upTo) => this.sequencer.remove(stream, lead, upTo),
      refuse: (lead) => this.sequencer.refuse(lead),
      resume: (stream, lead, delivered) => this.sequencer.resume(stream, lead, delivered),
      unpark: (stream) => this.sequencer.unpark(stream),
    },
    {
      selfId: this.selfId,
      boot: this.boot,
      log: this.log,
      meter: this.meter,
      keepers: this.keepers,
      digest: () => this.parts.peers.digest,
      isWhole: () => this.parts.knowsMesh() && this.parts.peers.isViewSynced(),
      rulesDiffer: () => this.agreement.differs,
      later: (fn) => this.later(0, fn),
    },
    Math.ceil(this.tuning.walkChannels / 2),
    this.without,
  );

  readonly sequencer: Leader = new Leader(
    this.streams,
    this.copies,
    this.succession,
    {
      selfId: this.selfId,
      boot: this.boot,
      meter: this.meter,
      route: (message, done) => this.parts.route(message, done),
      began: (stream) => this.leads(stream),
      committed: (message) => this.parts.author.committed(message),
      members: () => this.parts.peers.view.members,
    },
    this.tuning,
    this.without,
  );

  readonly answers = new ReadHandler(
    this.streams,
    this.succession,
    this.sequencer,
    this.copies,
    this.keeper,
    () => this.clock.now(),
    () => this.agreement.differs,
    (name, limit) => this.parts.author.members(name, limit),
    this.without,
  );

  readonly hidden = new InternalStreams(
    this.streams,
    this.succession,
    this.sequencer,
    this.copies,
    (name) => this.peerOf(this.keepers(name)[0] ?? ''),
    this.without !== 'told-to-keepers',
  );

  readonly reader = new Reader(this.answers, this, this.tuning.subscribeTimeoutMs);

  readonly writer = new Producer(
    {
      selfId: this.selfId,
      clock: this.clock,
      meter: this.meter,
      keepers: this.keepers,
      peerOf: this.peerOf,
      append: (request, answer) => this.sequencer.append(null, request, answer),
    },
    this.tuning,
  );

  readonly followers = new StreamReceivers(
    (channel) => this.followerRoles(channel),
    this.tuning,
    this.keepers,
    this.later,
    (nodeId) => (nodeId === this.selfId ? this.boot : (this.parts.peers.find(nodeId)?.record.boot ?? 0)),
  );

  readonly recoveries: RecoveryCoordinator = new RecoveryCoordinator(
    this.parts.seats,
    {
      clock: this.clock,
      follower: (name) => this.followers.find(name),
      read: (name, after, done) => {
        const request = this.after(name, after);
        const limit = request.what === 'after' ? this.tuning.historyHeld : request.limit;
        this.reader.read({ ...request, limit }, done);
      },
      sizeOf: (name) => this.rules.of(name)?.size ?? 0,
      messages: (name, answer) => messagesOf(name, answer),
      count: (outcome) => this.meter.count('history_recoveries_total', 1, outcome),
    },
    this.tuning,
    this.without,
  );

  readonly agreement: PolicyMismatchDetector = new PolicyMismatchDetector(
    this.rules.hash,
    this.parts.peers,
    this.log,
    () => this.succession.rulesChanged(),
  );

  private leads({ name: channel, lineage, lead, hidden }: Stream): void {
    if (hidden) this.parts.author.began(channel);
    const head: StreamPosition = { kind: 'head', channel, lineage, top: lead!.committed };
    for (const peer of this.parts.interested(channel)) if (peer.session !== null) peer.outbox.sendUnsequenced(head);
    this.followers.onHead(head);
  }

  private followerRoles(channel: string): FollowerDeps {
    const { parts: of } = this;
    return {
      deliver: (message) => of.deliver(message),
      audience: () => of.audience(channel),
      read: (after, done) => this.reader.read(this.after(channel, after), done),
      later: this.later,
      gap: (why) => of.gap(channel, why),
      count: (what, by) => this.meter.count('history_received_total', by, what),
      messages: (answer) => messagesOf(channel, answer),
      moved: () => this.recoveries.moved(channel),
    };
  }

  after(channel: string, position: Position | null): ReadRequest {
    const { size, ttlMs } = this.rules.of(channel) ?? { size: 0, ttlMs: 0 };
    const { epoch, offset } = position ?? { epoch: '', offset: 0 };
    if (offset < 0) return { channel, what: 'newest', epoch, offset: 0, limit: -offset, size, ttlMs };
    return { channel, what: position === null ? 'head' : 'after', epoch, offset, limit: NO_LIMIT, size, ttlMs };
  }
}

export function messagesOf(channel: string, { lineage, first, entries }: ReadReply): Message[] {
  return entries.map(({ data, binary, headers }, i) => {
    return { channel, data, binary, position: positionAt(lineage, first + i), headers };
  });
}
