/** Builds the status reports defined in mesh-status.ts. */

import type { MemberRecord } from '../frames/index.js';
import type { DepartedMember, MeshCounts, PeerReport } from '../monitoring/mesh-status.js';
import type { Echo } from '../peers/canary.js';
import type { Peer } from '../peers/peer.js';
import type { MeshComponents } from './components.js';

/** Returns this node's view of all other members. */
export function membersOf({ peers, membership, canaries, ports }: MeshComponents): PeerReport[] {
  const now = ports.clock.now();
  return peers.inView.map((peer) => {
    const record = membership.member(peer.nodeId) ?? peer.record;
    return reportOf(peer, record, canaries.lastEcho(peer), peers.digest, now);
  });
}

/**
 * `record` is the peer's latest record, which is newer than the one in the view while the peer is suspected. `digest`
 * is the digest of this node's view.
 */
function reportOf(peer: Peer, record: MemberRecord, echo: Echo | null, digest: string, now: number): PeerReport {
  const { session, sendQueue } = peer;
  return {
    nodeId: record.nodeId,
    boot: record.boot,
    state: record.state,
    role: record.role,
    address: record.address,
    api: record.api,
    version: record.version,
    zone: record.zone,
    connected: session !== null,
    mayBeOwed: peer.isRoutable,
    relayedBy: session?.relayedBy ?? null,
    roundTripMs: echo?.roundTripMs ?? null,
    lastCanaryMs: echo === null ? null : now - echo.at,
    queueBytes: sendQueue.bytes,
    queueFrames: sendQueue.frames,
    dropped: sendQueue.refused,
    announcedDigest: peer.announced,
    settled: peer.acked === digest,
    synced: peer.synced === digest,
  };
}

/** The maximum age and number of departed members that are reported. */
const GONE_MS = 3_600_000;
const GONE = 64;

/** Returns the members that recently died or left, most recent first. */
export function departedMembers({ membership, ports }: MeshComponents, withinMs = GONE_MS): DepartedMember[] {
  const now = ports.clock.now();
  return membership
    .endedWithin(withinMs, GONE)
    .map(({ record, since, why }) => ({ member: record, endedMs: now - since, why }));
}

export function countsOf({
  subscribers,
  interests,
  directory,
  leases,
  lookups,
  membership,
}: MeshComponents): MeshCounts {
  return {
    channels: subscribers.channelCount,
    patterns: subscribers.patternCount,
    subscriptions: subscribers.subscriptionCount,
    interest: interests.size,
    directory: directory.size,
    leasesGranted: leases.size,
    leasesHeld: lookups.leases,
    lookups: lookups.size,
    publishesWaiting: lookups.queued,
    subscribesWaiting: subscribers.waiting,
    tombstones: membership.tombstoneCount(),
  };
}
