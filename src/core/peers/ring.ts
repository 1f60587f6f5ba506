/**
 * Which members own a channel's interest (docs/routing.md "The ring"): all of them in a small mesh, else the first `replicas`
 * distinct successors of the channel on a consistent hash ring. A Ring never changes; a new view makes a new one.
 */

import { hash128 } from './hash128.js';
import { type Continuum, continuumOf } from './ring-points.js';

/** The same on all nodes: it is part of the view's digest. */
export interface RingShape {
  /** Up to so many members, each owns every channel. */
  readonly replicateAllUpTo: number;
  /** Owners of a channel in a larger mesh. */
  readonly replicas: number;
}

export class Ring {
  private continuum: Continuum | null = null;
  /** The successors of each point of the ring, as far as somebody asked for them: channels are many more. */
  private readonly lists = new Map<number, readonly string[]>();
  /** Many points have the same ones, in the same order: by their names. */
  private readonly known = new Map<string, readonly string[]>();
  private readonly all: boolean;

  /** `ids` sorted; only members that may own (not leaving ones). */
  constructor(
    private readonly ids: readonly string[],
    private readonly shape: RingShape,
  ) {
    this.all = ids.length <= Math.max(shape.replicateAllUpTo, shape.replicas);
  }

  /** Nobody may own anything: all members leave. */
  get isEmpty(): boolean {
    return this.ids.length === 0;
  }

  /** Owners in the order in which they should be asked; the same array while every member owns everything. */
  owners(channel: string): readonly string[] {
    return this.all ? this.ids : this.replicas(channel);
  }

  /** Keepers of the channel's history, the sequencer first: some of its owners, and in another order for each channel also where all own it. */
  replicas(channel: string): readonly string[] {
    this.continuum ??= continuumOf(this.ids);
    const point = pointAfter(this.continuum, hash128(channel).a);
    let list = this.lists.get(point);
    if (list === undefined) {
      list = this.shared(successors(this.continuum, point, this.shape.replicas));
      this.lists.set(point, list);
    }
    return list;
  }

  private shared(list: readonly string[]): readonly string[] {
    const names = JSON.stringify(list);
    const known = this.known.get(names) ?? list;
    if (known === list) this.known.set(names, list);
    return known;
  }
}

/** The first point from `value` on. */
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

/** The first `wanted` distinct members from that point on, around the ring, or all where there are fewer: hashring's `range`. */
function successors({ ids, values, members }: Continuum, point: number, wanted: number): string[] {
  const count = Math.min(wanted, ids.length);
  const found: string[] = [];
  for (let i = 0; found.length < count; i++) {
    const id = ids[members[(point + i) % values.length]];
    if (!found.includes(id)) found.push(id);
  }
  return found;
}
