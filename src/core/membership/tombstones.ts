/**
 * The ends of members: the newest record of each name that is dead or left. While it is kept, no record that it overrides
 * gets in (docs/routing.md rule 11), its address is tried again now and then, and the others are told of it. Bounded in number
 * and age, oldest first out.
 */
import type { MemberRecord } from '../frames/index.js';

/** A member's end: when this node learned of it, and why it was given up. */
export interface Ended {
  readonly record: MemberRecord;
  readonly since: number;
  readonly why: string;
}

interface Tombstone extends Ended {
  /** Only who knew the member passes its end on, so that ends do not circulate for ever. */
  readonly known: boolean;
}

export class Tombstones {
  /** Oldest first. */
  private readonly stones = new Map<string, Tombstone>();

  constructor(
    private readonly keepMs: number,
    private readonly limit: number,
    /** Nothing is known of that name any more. */
    private readonly forgotten: (nodeId: string) => void,
  ) {}

  get size(): number {
    return this.stones.size;
  }

  /** `known`: the member was in this node's table before. `why`: how it ended, for people. */
  add(record: MemberRecord, now: number, known: boolean, why = ''): void {
    this.stones.delete(record.nodeId);
    this.stones.set(record.nodeId, { record, since: now, known, why });
    this.sweep(now);
  }

  get(nodeId: string): MemberRecord | undefined {
    return this.stones.get(nodeId)?.record;
  }

  /** The name lives again, under a record that overrides its end. */
  remove(nodeId: string): void {
    this.stones.delete(nodeId);
  }

  /** At most `limit` of those worth telling others, newest first. */
  newest(limit: number): MemberRecord[] {
    return [...this.stones.values()]
      .filter((stone) => stone.known)
      .slice(-limit)
      .reverse()
      .map((stone) => stone.record);
  }

  /** Members of this node's time that ended after `since`, newest first, at most `limit`. */
  ended(since: number, limit: number): Ended[] {
    return [...this.stones.values()]
      .filter((stone) => stone.known && stone.since > since)
      .slice(-limit)
      .reverse();
  }

  why(nodeId: string): string {
    return this.stones.get(nodeId)?.why ?? '';
  }

  /** To be called now and then: in a mesh where nobody ends the last ends would else be remembered for ever. */
  sweep(now: number): void {
    for (const [nodeId, stone] of this.stones) {
      if (this.stones.size <= this.limit && now - stone.since <= this.keepMs) return;
      this.stones.delete(nodeId);
      this.forgotten(nodeId);
    }
  }
}
