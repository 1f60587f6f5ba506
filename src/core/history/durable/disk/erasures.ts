/** The erasures that one replica has not finished. See docs/internals/erasure.md. */
import { withTombstones } from '../../../message/erasure.js';
import type { EntryRecord, Erasure } from '../model/store.js';

/** Replaces the erased entries of a page, which starts at `from`. It must be called once. */
export type PageFilter = <Entry extends Omit<EntryRecord, 'time'>>(
  entries: readonly Entry[],
  from: number,
) => readonly Entry[];

const NONE: readonly Erasure[] = [];

export class Erasures {
  /** Changes whenever an erasure may have taken effect. */
  version = 0;
  /** For each read in progress, the offsets that it must not return. */
  private reads: Set<number>[] | null = null;

  constructor(public pending: readonly Erasure[] = NONE) {}

  add(by: number, targets: readonly number[]): void {
    this.pending = this.pending.concat(targets.map((target) => ({ by, target })));
  }

  truncate(after: number): void {
    if (this.pending.length > 0) this.pending = this.pending.filter(({ by }) => by <= after);
  }

  private committedTargets(committed: number): number[] {
    return this.pending.filter(({ by }) => by <= committed).map(({ target }) => target);
  }

  /** Rules E1 and E3: removes and returns the targets of committed erasures, except those that have yet to arrive. */
  takeDue(committed: number, isInHole: (offset: number) => boolean): number[] {
    const targets = this.committedTargets(committed);
    if (targets.length === 0) return targets;
    this.version++;
    for (const hidden of this.reads ?? []) for (const target of targets) hidden.add(target);
    this.pending = this.pending.filter(({ by, target }) => by > committed || isInHole(target));
    return targets.filter((target) => !isInHole(target));
  }

  /** The filter hides the `unsynced` targets, those of entries up to `committed`, and those that become due meanwhile. */
  beginRead(committed: number, unsynced: readonly number[]): PageFilter {
    const hidden = new Set(this.committedTargets(committed).concat(unsynced));
    this.reads ??= [];
    this.reads.push(hidden);
    return (entries, from) => {
      this.reads!.splice(this.reads!.indexOf(hidden), 1);
      return hidden.size === 0 ? entries : withTombstones(entries, from, (offset) => hidden.has(offset));
    };
  }
}
