/** The members of the view that take part in rosters. A member without a data directory does not affect them. */

import { DURABLE, DURABLE_AWAY, DURABLE_INCREMENTAL } from '../../../features.js';
import { hash128 } from '../../../peers/hash128.js';
import type { HistoryHost } from '../../ports.js';

export interface StorageView {
  /** Sorted by node ID, without silent nodes (silent-nodes.ts). The first one is the coordinator. */
  readonly nodeIds: readonly string[];
  /** The members without a data directory. */
  readonly gateways: readonly string[];
  /** Equal on two nodes if they see the same processes in the same roles. */
  readonly digest: string;
  /** False if a member runs a release before 0.5.0. Such a release expects every member to have a data directory. */
  readonly isIncremental: boolean;
  /** False if a member runs a release before 0.6.0, which would send requests to a member that is away. */
  readonly allowsAway: boolean;
  /** The view's number of replicas. A release before 0.14.0 has the same digest only if this is its own setting. */
  readonly replicas: number;
}

export function storageViewOf(host: HistoryHost, silent: ReadonlySet<string>): StorageView {
  const { peers } = host;
  const { members, shape } = peers.view;
  const isIncremental = host.supports(DURABLE_INCREMENTAL) && peers.lacking(DURABLE_INCREMENTAL).length === 0;
  const allowsAway = isIncremental && host.supports(DURABLE_AWAY) && peers.lacking(DURABLE_AWAY).length === 0;
  const gateways = peers.inView
    .filter(({ features, offered }) => features !== null && !offered.includes(DURABLE))
    .map(({ nodeId }) => nodeId);
  if (host.ports.store === undefined) gateways.push(peers.selfId);
  const common = { gateways, isIncremental, allowsAway, replicas: shape.replicas };
  if (!isIncremental) return { nodeIds: members.map(({ nodeId }) => nodeId), digest: peers.digest, ...common };
  // A member counts from its first session, which shows whether it has a data directory.
  const withDisks = members.filter(({ nodeId }) =>
    nodeId === peers.selfId ? host.ports.store !== undefined : peers.find(nodeId)!.offered.includes(DURABLE),
  );
  const responsive = withDisks.filter(({ nodeId }) => !silent.has(nodeId));
  // Without a majority, leaving a node out would only turn waiting requests into failed ones.
  const storing = allowsAway && 2 * responsive.length > withDisks.length ? responsive : withDisks;
  const { a, b } = hash128(
    JSON.stringify([shape.replicas, storing.map(({ nodeId, boot, gen, role }) => [nodeId, boot, gen, role])]),
  );
  return { nodeIds: storing.map(({ nodeId }) => nodeId), digest: `${a}-${b}`, ...common };
}
