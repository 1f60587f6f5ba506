/** The types in which a Mesh reports its state to operators and tools. */

import type { MemberRecord } from '../frames/index.js';

export type Phase = 'joining' | 'ready' | 'leaving' | 'left';

/** This node's view of another member. Times are in milliseconds. */
export interface PeerReport {
  readonly nodeId: string;
  readonly boot: number;
  readonly state: string;
  readonly role: string;
  readonly address: string;
  readonly api: string;
  readonly version: string;
  /** Empty if the member does not support zones. */
  readonly zone: string;
  /** True while a session is open. If it is relayed, `relayedBy` names the third node (rule 15). */
  readonly connected: boolean;
  readonly relayedBy: string | null;
  /** False until the first session with the member opens. No publishes are routed to the member before then. */
  readonly mayBeOwed: boolean;
  /** The round-trip time of the last health check of the data lane, or null before the first response. */
  readonly roundTripMs: number | null;
  /** The time since the member last answered a health check, or null if it never has. */
  readonly lastCanaryMs: number | null;
  /** The size and number of the messages that are queued for the member or not yet acknowledged by it. */
  readonly queueBytes: number;
  readonly queueFrames: number;
  /** The number of messages dropped because the member's queue was full or it was unreachable for too long. */
  readonly dropped: number;
  /** The digest of the member's announced view, or empty before its first announcement. */
  readonly announcedDigest: string;
  /**
   * `settled` is true if the member has acknowledged this node's current view (rule 3). `synced` is true if it has sent
   * all its registrations for that view (rule 2).
   */
  readonly settled: boolean;
  readonly synced: boolean;
}

/** A member that is dead or has left. */
export interface DepartedMember {
  readonly member: MemberRecord;
  /** The time since this node learned of the departure. */
  readonly endedMs: number;
  /** A human-readable cause. */
  readonly why: string;
}

export type RouteReason =
  'subscribers here' | 'interest' | 'lease' | 'pattern' | 'other view' | 'no sync mark' | 'no owner answered';

/** The recipients of a publish, each with the reason for including it. */
export type Route = readonly { readonly nodeId: string; readonly why: RouteReason }[];

/** How a publish to a channel would be routed now, based on one node's local state. */
export interface ChannelExplanation {
  readonly channel: string;
  /** The digest of the view that this explanation is based on. */
  readonly digest: string;
  /** The number of local channel and pattern subscriptions that would receive a message. */
  readonly subscribers: number;
  /** The patterns on any node that match the channel. */
  readonly patterns: readonly string[];
  /** True if this node has subscribers or its interest is still lingering (rule 4). */
  readonly interested: boolean;
  readonly owners: readonly string[];
  readonly route: Route;
  /** True if a publish would first send a lookup. `route` then lacks the nodes that the owner would return. */
  readonly lookup: boolean;
}

export interface MeshCounts {
  /** The number of channels with a local subscriber. */
  readonly channels: number;
  /** The number of patterns with a local subscriber. */
  readonly patterns: number;
  /** The number of local channel and pattern subscriptions. */
  readonly subscriptions: number;
  /** The number of channels and patterns in which this node has registered interest. */
  readonly interest: number;
  /** The number of (channel, node) entries that this node stores as an owner. */
  readonly directory: number;
  /** The number of leases that this node has granted as an owner. */
  readonly leasesGranted: number;
  /** The number of leases that this node holds as a publisher. */
  readonly leasesHeld: number;
  /** The number of pending lookups. */
  readonly lookups: number;
  /** The number of publishes waiting for a lookup. */
  readonly publishesWaiting: number;
  /** The number of subscribes waiting for confirmation. */
  readonly subscribesWaiting: number;
  readonly tombstones: number;
}
