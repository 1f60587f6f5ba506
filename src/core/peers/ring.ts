/**
 * Maps a channel to its owners, the members that track which nodes subscribe to it (docs/internals/routing.md). In a
 * small mesh all members are owners. Otherwise the owners are the channel's first `replicas` distinct successors on a
 * consistent hash ring. A Ring is immutable, and each view has its own.
 */

import { hash128 } from './hash128.js';
import { type Continuum, continuumOf } from './ring-points.js';

/** The ring parameters. They are part of the view digest and must be equal on all nodes. */
export interface RingShape {
  /** Maximum mesh size at which every member owns every channel. */
  readonly replicateAllUpTo: number;
  /** The number of owners per channel in a larger mesh. */
  readonly replicas: number;
}

export class Ring {
  private continuum: Continuum | null = null;
  /** Caches the successors by ring point, because there are far fewer points than channels. */
  private readonly lists = new Map<number, readonly string[]>();
  /** Interns the successor lists, because many points have the same list. */
  private readonly known = new Map<string, readonly string[]>();
  private readonly all: boolean;

  /** `ids` must be sorted and must not include leaving members. */
  constructor(
    private readonly ids: readonly string[],
    private readonly shape: RingShape,
  ) {
    this.all = ids.length <= Math.max(shape.replicateAllUpTo, shape.replicas);
  }

  /** True if there are no owners because all members are joining or leaving. */
  get isEmpty(): boolean {
    return this.ids.length === 0;
  }

  /** Returns the owners in lookup order. If every member owns every channel, the result is always the same array. */
  owners(channel: string): readonly string[] {
    return this.all ? this.ids : this.replicas(channel);
  }

  /**
   * Returns the replicas of the channel's history, leader first. They are a subset of the owners and always come from
   * the ring, even if every member owns every channel.
   */
  replicas(channel: string): readonly string[] {
    this.continuum ??= continuumOf(this.ids);
    const point = pointAfter(this.continuum, hash128(channel).a);
    let list = this.lists.get(point);
    if (list === undefined) {
      list = this.intern(successors(this.continuum, point, this.shape.replicas));
      this.lists.set(point, list);
    }
    return list;
  }

  private intern(list: readonly string[]): readonly string[] {
    const names = JSON.stringify(list);
    const known = this.known.get(names) ?? list;
    if (known === list) this.known.set(names, list);
    return known;
  }
}

/** Returns the index of the first point at or after `value`. */
function pointAfter({ values }: Continuum, value: number): number {
  let low = 0;
  let high = values.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (values[middle] < value) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Returns up to `wanted` distinct members, clockwise from `point`, like hashring's `range`. */
function successors({ ids, values, members }: Continuum, point: number, wanted: number): string[] {
  const count = Math.min(wanted, ids.length);
  const found: string[] = [];
  for (let i = 0; found.length < count; i++) {
    const id = ids[members[(point + i) % values.length]];
    if (!found.includes(id)) found.push(id);
  }
  return found;
}
