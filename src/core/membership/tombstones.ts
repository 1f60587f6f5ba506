/**
 * Stores the last record of each member that died or left. A tombstone blocks older records (rule 11 in
 * docs/internals/routing.md), is sent to other members, and supplies an address for reconnection attempts. Tombstones
 * are limited in number and age, and the oldest is evicted first.
 */
import type { MemberRecord } from '../frames/index.js';

/** A removed member, with the time at which this node learned of the removal and its cause. */
export interface Ended {
  readonly record: MemberRecord;
  readonly since: number;
  readonly why: string;
}

interface Tombstone extends Ended {
  /**
   * True if the node was a known member. Only these tombstones are passed on, so that they do not circulate forever.
   */
  readonly known: boolean;
}

export class Tombstones {
  /** Ordered from oldest to newest. */
  private readonly entries = new Map<string, Tombstone>();

  constructor(
    private readonly maxAgeMs: number,
    private readonly limit: number,
    /** Called when a tombstone is evicted. */
    private readonly onEvicted: (nodeId: string) => void,
  ) {}

  get size(): number {
    return this.entries.size;
  }

  /** Adds a tombstone. `known` is true if the member was in this node's table, and `why` describes the cause. */
  add(record: MemberRecord, now: number, known: boolean, why = ''): void {
    this.entries.delete(record.nodeId);
    this.entries.set(record.nodeId, { record, since: now, known, why });
    this.sweep(now);
  }

  get(nodeId: string): MemberRecord | undefined {
    return this.entries.get(nodeId)?.record;
  }

  /** Removes a tombstone that a live record has overridden. */
  remove(nodeId: string): void {
    this.entries.delete(nodeId);
  }

  /** Returns up to `limit` tombstones of known members, newest first. */
  newest(limit: number): MemberRecord[] {
    return [...this.entries.values()]
      .filter((tombstone) => tombstone.known)
      .slice(-limit)
      .reverse()
      .map((tombstone) => tombstone.record);
  }

  /** Returns up to `limit` known members that were removed after `since`, newest first. */
  ended(since: number, limit: number): Ended[] {
    return [...this.entries.values()]
      .filter((tombstone) => tombstone.known && tombstone.since > since)
      .slice(-limit)
      .reverse();
  }

  /** Returns up to `limit` nodes that were never known members and whose end was reported after `since`, newest first. */
  strangers(since: number, limit: number): string[] {
    return [...this.entries.values()]
      .filter((tombstone) => !tombstone.known && tombstone.since > since)
      .slice(-limit)
      .reverse()
      .map(({ record }) => record.nodeId);
  }

  why(nodeId: string): string {
    return this.entries.get(nodeId)?.why ?? '';
  }

  /** Evicts old and excess tombstones. Call this periodically, so that tombstones also expire when none are added. */
  sweep(now: number): void {
    for (const [nodeId, tombstone] of this.entries) {
      if (this.entries.size <= this.limit && now - tombstone.since <= this.maxAgeMs) return;
      this.entries.delete(nodeId);
      this.onEvicted(nodeId);
    }
  }
}
