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
  private readonly stones = new Map<string, Tombstone>();

  constructor(
    private readonly keepMs: number,
    private readonly limit: number,
    /** Called when a tombstone is evicted. */
    private readonly forgotten: (nodeId: string) => void,
  ) {}

  get size(): number {
    return this.stones.size;
  }

  /** Adds a tombstone. `known` is true if the member was in this node's table, and `why` describes the cause. */
  add(record: MemberRecord, now: number, known: boolean, why = ''): void {
    this.stones.delete(record.nodeId);
    this.stones.set(record.nodeId, { record, since: now, known, why });
    this.sweep(now);
  }

  get(nodeId: string): MemberRecord | undefined {
    return this.stones.get(nodeId)?.record;
  }

  /** Removes a tombstone that a live record has overridden. */
  remove(nodeId: string): void {
    this.stones.delete(nodeId);
  }

  /** Returns up to `limit` tombstones of known members, newest first. */
  newest(limit: number): MemberRecord[] {
    return [...this.stones.values()]
      .filter((stone) => stone.known)
      .slice(-limit)
      .reverse()
      .map((stone) => stone.record);
  }

  /** Returns up to `limit` known members that were removed after `since`, newest first. */
  ended(since: number, limit: number): Ended[] {
    return [...this.stones.values()]
      .filter((stone) => stone.known && stone.since > since)
      .slice(-limit)
      .reverse();
  }

  why(nodeId: string): string {
    return this.stones.get(nodeId)?.why ?? '';
  }

  /** Evicts old and excess tombstones. Call this periodically, so that tombstones also expire when none are added. */
  sweep(now: number): void {
    for (const [nodeId, stone] of this.stones) {
      if (this.stones.size <= this.limit && now - stone.since <= this.keepMs) return;
      this.stones.delete(nodeId);
      this.forgotten(nodeId);
    }
  }
}
