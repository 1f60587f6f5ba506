/** Decides which releases can share a cluster. See "Versions" in docs/internals/peer-protocol.md. */
import type { MemberRecord } from '../frames/index.js';
import { isLive } from '../membership/member.js';

export interface ProtocolRange {
  readonly protocolMin: number;
  readonly protocolMax: number;
}

/** The versions of the peer protocol that this node speaks. Release 0.16.0 speaks only version 4. */
export const PROTOCOL: ProtocolRange = { protocolMin: 4, protocolMax: 5 };

/** The features that a node of protocol version 4 expects. If a peer omits one, that node falls back or waits. */
export const VERSION_4_FEATURES: readonly string[] = `
  ack-notices badges batch-lookup centrifuge-override client-activity cluster-backup conditional-publish consumers
  crash-guard dead-letter-retry deletion-marks durable-away durable-displace durable-incremental durable-latency
  durable-silence early-subscribe erase exclude forward gateway-role hook-list idempotency joint-leave leader-keys
  log-age login-queue map-admin map-value-condition map-write-options maps occupancy page-bytes paged-reports
  presence-sync pusher pusher-connections read-without-data rebalance recurring-deadlines retry-keys revocations
  session-revocations shared-consumers shared-rules shared-settings storage-admin storage-report streams timeline
  wall-clock when-full zones`
  .trim()
  .split(/\s+/);

/** Returns why two nodes cannot share a cluster, or null if they have a version in common. */
export function versionConflict(a: string, ofA: ProtocolRange, b: string, ofB: ProtocolRange): string | null {
  if (ofA.protocolMax >= ofB.protocolMin && ofB.protocolMax >= ofA.protocolMin) return null;
  const range = ({ protocolMin, protocolMax }: ProtocolRange): string => `${protocolMin} to ${protocolMax}`;
  return `incompatible peer protocol: ${a} speaks versions ${range(ofA)}, and ${b} speaks ${range(ofB)}; upgrade all nodes one release at a time`;
}

/**
 * Names a live member whose release precedes 0.16.0, or returns null. Those releases announce version 4 too, so only
 * their member records identify them.
 */
export function outdatedRelease(members: readonly MemberRecord[]): string | null {
  const outdated = members.find((member) => isLive(member) && /^0\.(\d|1[0-5])\./.test(member.version));
  if (outdated === undefined) return null;
  const { nodeId, version } = outdated;
  return `${nodeId} runs lumesh ${version}, but this release needs 0.16.0 or later on all nodes; upgrade ${nodeId} to 0.16.0, or stop it`;
}
