/**
 * A mesh node in which one safety rule can be disabled. Each override replaces the methods that enforce the rule with a deliberately
 * wrong variant, so that the simulator can show what the rule prevents. The production classes contain only the correct behavior.
 */
import type { Frame, MemberRecord } from '../../core/frames/index.js';
import type { ChannelLog } from '../../core/history/log/channel-log.js';
import type { BranchChoice } from '../../core/history/memory/branch-choice.js';
import { allOf } from '../../core/idempotency/key-replicas.js';
import type { MeshComponents } from '../../core/mesh/components.js';
import { Mesh } from '../../core/mesh/mesh.js';
import type { MeshOptions } from '../../core/mesh-options.js';
import { View } from '../../core/peers/view.js';
import type { Ports } from '../../core/ports.js';
import { planAsOwner, planFromLookup } from '../../core/routing/recipients.js';
import { disableDurableRule } from '../durable/overrides.js';
import { MAP_OVERRIDES } from '../maps/overrides.js';
import { type DurableRule, isDurableRule, isMapRule, type MapSafetyRule, type SafetyRule } from '../safety-rules.js';
import { override } from './override.js';

export class SimMesh extends Mesh {
  constructor(options: MeshOptions, ports: Ports, disabledRule?: SafetyRule) {
    super(options, ports);
    if (isDurableRule(disabledRule)) disableDurableRule(disabledRule, this.parts);
    else if (isMapRule(disabledRule)) MAP_OVERRIDES[disabledRule](this.parts.needHistory());
    else if (disabledRule !== undefined) OVERRIDES[disabledRule](this.parts);
    // The simulator passes frames unencoded, so this override stands in for a decoder that does not know the fields.
    const { zone, configuredRole, ring } = this.cluster.self();
    const unknown = {
      ...(zone === '' && { zone }),
      ...(configuredRole === '' && { configuredRole }),
      ...(ring === '' && { ring }),
    };
    if (Object.keys(unknown).length > 0)
      override(this.parts.sessions, 'received', (received) => (link, lane, frames) => {
        received(
          link,
          lane,
          frames.map((frame) => withRecordFields(frame, unknown)),
        );
      });
  }

  get components(): MeshComponents {
    return this.parts;
  }

  /** Returns the node IDs of a log's replicas in this node's view. Unlike `history.explain`, it changes no state. */
  replicasOf(channel: string): readonly string[] {
    return this.parts.history?.memory.replicasOf(channel) ?? [];
  }

  /** Returns the metadata of this node's log in memory, if it has one. A packed log stays packed. */
  peekLog(name: string): ChannelLog | undefined {
    const logs = this.parts.history?.memory.logs;
    if (logs === undefined) return undefined;
    const slot = (logs as unknown as { byName: Map<string, ChannelLog | number> }).byName.get(name);
    if (typeof slot !== 'number') return slot?.epochHistory.length ? slot : undefined;
    const copy = logs.blank(name);
    logs.packer.read(copy, slot);
    return copy;
  }

  /** Reports each log just before this node empties it, or drops it with its positions, to stay within `historyBytes`. */
  onEviction(step: 'empty' | 'drop', evicted: (channel: string) => void): void {
    const { history, tuning } = this.parts;
    const logs = history?.memory.logs as unknown as EvictingStore | undefined;
    let isOverLimit = false;
    override(logs, 'evict', (evict) => () => {
      isOverLimit = logs!.bytes > tuning.historyBytes;
      evict();
      isOverLimit = false;
    });
    override(logs, step, (remove) => (channelLog) => {
      if (isOverLimit) evicted(channelLog.name);
      remove(channelLog);
    });
  }
}

/** The members of the in-memory store that take part in eviction. */
interface EvictingStore {
  readonly bytes: number;
  evict(): void;
  empty(channelLog: { readonly name: string }): void;
  drop(channelLog: { readonly name: string }): void;
}

/** The private members of `Leadership` that take part in a merge. */
interface LeadershipInternals {
  readonly branches: BranchChoice;
  announceMerged(): void;
}

/** Overwrites fields of all member records in a frame, including those in relayed frames. */
function withRecordFields(frame: Frame, fields: Partial<MemberRecord>): Frame {
  const strip = (record: MemberRecord): MemberRecord => ({ ...record, ...fields });
  switch (frame.kind) {
    case 'relay':
      return { ...frame, frames: frame.frames.map((inner) => withRecordFields(inner, fields)) as typeof frame.frames };
    case 'hello':
    case 'accept':
      return { ...frame, self: strip(frame.self), members: frame.members.map(strip) };
    case 'reject':
    case 'goodbye':
    case 'state':
    case 'announce':
    case 'announceAck':
      return { ...frame, members: frame.members.map(strip) };
    case 'ping':
    case 'pingAck':
    case 'pingRequest':
    case 'gossip':
      return { ...frame, updates: frame.updates.map(strip) };
    default:
      return frame;
  }
}

const skip = () => () => {};
const alwaysTrue = () => () => true;

/** Replaces the view's digest with one that ignores the members' generations. */
function ignoreGenerations(view: View): View {
  const members = view.members.map((member) => ({ ...member, gen: 0 }));
  return Object.assign(view, { digest: new View(members, view.shape).digest });
}

const OVERRIDES: Readonly<Record<Exclude<SafetyRule, DurableRule | MapSafetyRule>, (node: MeshComponents) => void>> = {
  'sync-after-registers': ({ interests }) =>
    override(interests, 'begin', (begin) => (walk) => {
      interests.sync(walk);
      begin(walk);
    }),
  settled: (node) => override(node, 'isAcknowledged', () => (channel) => node.interests.acknowledged(channel)),
  'versioned-register-ack': ({ interests }) =>
    override(interests, 'markAcked', (markAcked) => ({ channel, peer }) => {
      const latest = interests.find(channel, peer);
      if (latest !== undefined) markAcked(latest);
    }),
  'all-owners-acknowledge': ({ interests, owners, peers }) => {
    interests.knownToOwners = (channel) => owners.of(channel).some((ownerId) => interests.knownTo(channel, ownerId));
    interests.knownToAll = (pattern) => interests.countAcks(pattern) >= Math.min(1, peers.inView.length);
  },
  'unsynced-members-included': ({ router, directory, peers }) => {
    router.forwardAsOwner = (channel, queued) =>
      router.forwardInBudget({ ...planAsOwner(channel, peers), uncertain: peers.mismatched() }, queued);
    directory.interested = (channel) => [...directory.registeredNodes(channel)];
  },
  'owner-check': ({ directory }) => override(directory, 'mayAnswer', alwaysTrue),
  'digest-equality': ({ directory, lookups, owners }) => {
    directory.mayAnswer = (channel) => owners.owns(channel);
    override(lookups, 'fits', alwaysTrue);
    override(lookups, 'dropLeases', skip);
  },
  'mismatched-announcements-included': ({ router, peers }) => {
    router.forwardTo = (rows, queued) =>
      router.forwardInBudget({ ...planFromLookup(rows, peers), uncertain: [] }, queued);
  },
  'lease-wait': ({ leases }) =>
    override(leases, 'added', (added) => (channel, nodeId, done) => {
      added(channel, nodeId, () => {});
      done();
    }),
  'holder-clock-from-sending': ({ lookups, context }) => {
    lookups.leaseExpiry = (_sentAt, leaseMs) => context.clock.now() + leaseMs;
  },
  'leases-survive': ({ leases, lookups }) => {
    leases.viewChanged = () => leases.forget(() => true);
    override(lookups, 'sessionLost', (sessionLost) => (peer) => {
      leases.forget((grant) => grant.holder === peer.nodeId);
      sessionLost(peer);
    });
  },
  'gen-in-digest': ({ views }) => {
    ignoreGenerations(views.now);
    override(views, 'make', (make) => () => ignoreGenerations(make()));
  },
  'join-gate': ({ gate }) => {
    gate.open = true;
  },
  'merge-members': ({ sessions, announcer }) => {
    override(sessions, 'merge', (merge) => (frame) => merge({ ...frame, members: [] }));
    override(sessions, 'rejected', (rejected) => (frame, accused) => {
      const isAboutSelf = frame.reason === 'accused' || frame.reason === 'name';
      rejected(isAboutSelf ? frame : { ...frame, members: [] }, accused);
    });
    override(announcer, 'onAnnounce', (onAnnounce) => (peer, frame) => onAnnounce(peer, { ...frame, members: [] }));
    override(announcer, 'onAnnounceAck', (onAck) => (peer, frame) => onAck(peer, { ...frame, members: [] }));
  },
  'history-barrier': ({ history }) => override(history?.memory.leadership, 'mayStart', alwaysTrue),
  'history-replicate-first': ({ history }) => {
    override(history?.memory.leader, 'replicatedOffset', () => (channelLog) => channelLog.lastOffset);
    override(history?.memory.replicator, 'appended', (appended) => (channelLog, lead) => {
      appended(channelLog, lead);
      if (lead.replicaIds.length > 0) history!.memory.leader.commit(channelLog);
    });
  },
  'history-fence': ({ history, peers }) => {
    override(history?.memory.replica, 'isLeader', alwaysTrue);
    override(peers, 'announcementSent', skip);
  },
  'history-forget': ({ history }) => override(history?.memory.replicator, 'dropReplica', skip),
  'history-own-epoch': ({ history }) => override(history?.memory.leadership, 'appendEpoch', skip),
  'history-pattern-gap': ({ history }) => override(history, 'leaderLost', skip),
  'history-announce-merge': ({ history }) =>
    override(history?.memory.leadership as unknown as LeadershipInternals | undefined, 'announceMerged', skip),
  'history-keep-older': ({ history }) => {
    const leadership = history?.memory.leadership as unknown as LeadershipInternals | undefined;
    override(leadership?.branches, 'choose', (choose) => (own, reports, unreported) => {
      for (const report of reports) Object.assign(report, { createdAt: null });
      return choose(own, reports, unreported);
    });
  },
  'read-after-acknowledgement': ({ history }) => {
    if (history === null) return;
    const { recoveries, receivers } = history;
    const startReading = recoveries.startReading.bind(recoveries);
    override(recoveries, 'registerInterest', (registerInterest) => (recovery) => {
      startReading(recovery);
      registerInterest(recovery);
    });
    recoveries.startReading = (recovery) => {
      if (recovery.lastOffset !== null)
        receivers.find(recovery.name)!.begin(recovery.epochHistory, recovery.lastOffset);
      recoveries.join(recovery);
    };
  },
  'hold-while-reading': ({ history, subscribers }) => {
    override(history?.recoveries, 'startReading', (startReading) => (recovery) => {
      subscribers.resume(recovery.subscriber, recovery.name);
      startReading(recovery);
    });
    override(
      history?.recoveries,
      'complete',
      (complete) => (recovery, position) => complete(recovery, position, recovery.replay),
    );
  },
  'key-skip-needs-proof': ({ router, channels }) => {
    router.hasNoRecipient = (name) => !channels.find(name)?.localSubscribers;
  },
  'key-majority': ({ deduplicator }) =>
    override(deduplicator.quorums, 'majorityOf', (majorityOf) => (replicas) => allOf([majorityOf(replicas).nodes[0]])),
  'presence-roll': ({ presence }) => override(presence?.reconciler, 'onPresenceDigest', skip),
  'presence-of-the-dead': ({ presence }) => override(presence?.reconciler, 'clearDeadNodes', alwaysTrue),
  'list-after-keepers': ({ history }) =>
    override(history?.memory.readHandler, 'replyWhenCommitted', () => (_lead, answer, reply) => reply(answer)),
  'told-to-keepers': ({ history }) => override(history?.memory.internalLogs, 'replicateCursor', skip),
  'presence-before-confirmation': ({ presence }) => override(presence, 'isListed', alwaysTrue),
  'presence-corrections': ({ presence }) =>
    override(presence, 'requestCorrection', () => (_request, done) => done('intact')),
  'presence-view-repair': ({ presence }) => override(presence, 'missed', (missed) => (name) => missed(name, false)),
};
