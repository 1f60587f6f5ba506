/** The state of durable history on one node, for the admin API, metrics and the simulator. */

import type { Disk, RosterMember } from './roster.js';

/** Why the cluster cannot form a roster. All durable channels wait until it can. */
export interface RosterObstacle {
  /**
   * - `bootstrap`: fewer than `storage.bootstrap` nodes with empty disks are connected.
   * - `damaged`: no node knows a roster, and `nodes` replaced damaged stores.
   * - `cold_start`: the cluster waits briefly for `nodes` after a restart.
   * - `majority`: too few voters are present; `nodes` are the missing ones.
   * - `members`: too few nodes remain to store replicas.
   * - `no_storage`: no member has a data directory.
   * - `foreign`: `nodes` hold the data of different clusters.
   * - `duplicate_disk`: `nodes` use copies of one data directory.
   * - `unreachable`: `nodes` did not respond.
   */
  readonly reason:
    | 'bootstrap'
    | 'damaged'
    | 'cold_start'
    | 'majority'
    | 'members'
    | 'no_storage'
    | 'foreign'
    | 'duplicate_disk'
    | 'unreachable';
  readonly nodes: readonly string[];
  /** An explanation for operators that names the nodes and the remedy. */
  readonly text: string;
}

/** A condition that does not stop durable channels, but that an operator should correct. */
export interface StorageWarning {
  /**
   * - `rules_differ`: `nodes` have other history rules.
   * - `clock_differs`: the wall clocks of `nodes` differ from the others'.
   * - `downtime`: an outage does not count toward the age of messages yet.
   * - `slow_disk`: the disks of `nodes` sync too slowly.
   * - `slow_replica`: the node in `nodes` syncs or responds much more slowly than the others.
   * - `node_away`: `nodes` are absent, and their replicas are not replaced yet.
   * - `few_replicas`: fewer than three nodes store replicas, because `nodes` no longer do.
   * - `abandoned_maps`: this node leads stored maps that will be deleted because they have lost their rule.
   * - `removed_rule`: this node leads channels that will get lower limits because they have lost their rule.
   * - `erasure_writes`: the deadline for erasure causes most of this node's disk writes.
   * - `diverged`: this node has saved messages in set-aside/ since it started, because the cluster continued without them.
   */
  readonly reason:
    | 'rules_differ'
    | 'clock_differs'
    | 'downtime'
    | 'slow_disk'
    | 'slow_replica'
    | 'node_away'
    | 'few_replicas'
    | 'abandoned_maps'
    | 'removed_rule'
    | 'erasure_writes'
    | 'diverged';
  readonly nodes: readonly string[];
  readonly text: string;
}

/** One channel in this node's store. */
export interface StoredChannelInfo {
  readonly channel: string;
  readonly messages: number;
  readonly bytes: number;
  /** The maximum age of the oldest message, and the age of the newest. Both are null without messages. */
  readonly oldestAgeMs: number | null;
  readonly newestAgeMs: number | null;
}

export interface StorageStatus {
  readonly diskId: string;
  /** Null until this node has accepted a roster. */
  readonly clusterId: string | null;
  /**
   * - `waiting`: no roster is active, so all durable channels wait.
   * - `degraded`: some channels wait, or cannot be read in full, because their replicas are missing.
   * - `transferring`: channels are served while they move to a new roster.
   * - `settled`: all channels are on the current roster.
   */
  readonly state: 'waiting' | 'degraded' | 'transferring' | 'settled';
  /** Set in the `waiting` state, unless a roster is about to form. */
  readonly obstacle: RosterObstacle | null;
  /** The number and storing members of the newest roster that this node has accepted. The number is 0 if there is none. */
  readonly term: number;
  readonly members: readonly RosterMember[];
  /** The disks of the open rosters that are neither present nor forgotten. */
  readonly missing: readonly Disk[];
  /** The nodes whose disk is nearly full. Channels with a replica on them refuse publishes. */
  readonly full: readonly string[];
  readonly warnings: readonly StorageWarning[];
  /** The channels that this node has compared and the bytes that it has copied as a leader in this term. */
  readonly comparedChannels: number;
  readonly copiedBytes: number;
  /** True if this node started with a damaged store, which was moved aside. */
  readonly wasDamaged: boolean;
  /** The channels with a replica on this node, their messages, and the memory of their cache. */
  readonly channels: number;
  readonly entries: number;
  readonly bytes: number;
  /** The number of channels with a replica on this node that cannot be served. */
  readonly waitingChannels: number;
}
