/**
 * Maps a channel to its owners, the members that track which nodes subscribe to it (docs/internals/routing.md). In a
 * small mesh all members are owners. Otherwise the owners are the channel's first `replicas` distinct successors on a
 * consistent hash ring. The ring also places the replicas of a channel's history, across zones if it is given any. A
 * Ring is immutable, and each view has its own.
 */

import { hash128 } from './hash128.js';
import { type Continuum, continuumOf } from './ring-points.js';

/** The ring parameters. They are part of the view digest, and ring-settings.ts makes the members agree on them. */
export interface RingShape {
  /** Maximum mesh size at which every member owns every channel. */
  readonly replicateAllUpTo: number;
  /** The number of owners per channel in a larger mesh. */
  readonly replicas: number;
}

export class Ring {
  private continuum: Continuum | null = null;
  /** Cache the owners and the replicas by ring point, because there are far fewer points than channels. */
  private readonly ownerLists = new Map<number, readonly string[]>();
  private readonly replicaLists = new Map<number, readonly string[]>();
  /** Interns the lists, because many points have the same list. */
  private readonly known = new Map<string, readonly string[]>();
  private allReplicaSets: readonly (readonly string[])[] | null = null;
  /** True if every member of the ring owns every channel. */
  readonly isFullyReplicated: boolean;
  /** Null if zones do not affect placement. */
  private readonly layout: ZoneLayout | null;

  /**
   * `ids` must be sorted and must not include leaving members. `zones` maps node IDs to zones. A member that it omits
   * forms a separate zone.
   */
  constructor(
    readonly ids: readonly string[],
    private readonly shape: RingShape,
    zones?: ReadonlyMap<string, string>,
  ) {
    this.isFullyReplicated = ids.length <= Math.max(shape.replicateAllUpTo, shape.replicas);
    this.layout = zones === undefined ? null : layoutOf(ids, zones);
  }

  /** True if there are no owners because all members are joining or leaving. */
  get isEmpty(): boolean {
    return this.ids.length === 0;
  }

  /**
   * Returns the owners in lookup order. If every member owns every channel, the result is always the same array. Zones
   * do not affect the owners.
   */
  owners(channel: string): readonly string[] {
    return this.isFullyReplicated ? this.ids : this.successorsAt(this.pointOf(channel));
  }

  /**
   * Returns the replicas of the channel's history, leader first. The leader is the channel's first successor, and the
   * replicas span as many zones as possible, so they need not be owners. Equal lists are the same array.
   *
   * Placement is part of the storage format: durable history recomputes it from the member lists on disk. Any change to
   * the result, including one through the hash or the ring points, makes nodes look for stored data in the wrong place.
   * A golden test pins it.
   */
  replicas(channel: string): readonly string[] {
    const point = this.pointOf(channel);
    if (this.layout === null) return this.successorsAt(point);
    let list = this.replicaLists.get(point);
    if (list === undefined) {
      list = this.placeAt(point);
      this.replicaLists.set(point, list);
    }
    return list;
  }

  /** Returns every distinct list that `replicas` can return. The first call visits all ring points. */
  replicaSets(): readonly (readonly string[])[] {
    if (this.allReplicaSets !== null) return this.allReplicaSets;
    const { values } = this.points();
    const lists = new Set([this.placeAt(0)]);
    // No channel maps to the second of two equal points.
    for (let point = 1; point < values.length; point++)
      if (values[point] !== values[point - 1]) lists.add(this.placeAt(point));
    this.allReplicaSets = [...lists];
    return this.allReplicaSets;
  }

  private points(): Continuum {
    this.continuum ??= continuumOf(this.ids);
    return this.continuum;
  }

  private pointOf(channel: string): number {
    return pointAfter(this.points(), hash128(channel).a);
  }

  private successorsAt(point: number): readonly string[] {
    let list = this.ownerLists.get(point);
    if (list === undefined) {
      list = this.intern(successors(this.points(), point, this.shape.replicas));
      this.ownerLists.set(point, list);
    }
    return list;
  }

  private placeAt(point: number): readonly string[] {
    const { layout, shape } = this;
    return this.intern(
      layout === null
        ? successors(this.points(), point, shape.replicas)
        : successorsAcrossZones(this.points(), point, shape.replicas, layout),
    );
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

/** The zones of a ring's members, with the zones numbered from 0. */
interface ZoneLayout {
  /** The zone of each member, by the member's index. */
  readonly zoneOf: readonly number[];
  /** The number of members in each zone. */
  readonly sizes: readonly number[];
}

/** Returns null if all members share one zone or no two members do, because the plain successors are then the best. */
function layoutOf(ids: readonly string[], zones: ReadonlyMap<string, string>): ZoneLayout | null {
  const numbers = new Map<string, number>();
  const sizes: number[] = [];
  const zoneOf = ids.map((id) => {
    const zone = zones.get(id);
    const number = (zone === undefined ? undefined : numbers.get(zone)) ?? sizes.length;
    if (zone !== undefined) numbers.set(zone, number);
    sizes[number] = (sizes[number] ?? 0) + 1;
    return number;
  });
  return sizes.length <= 1 || sizes.length === ids.length ? null : { zoneOf, sizes };
}

/**
 * Chooses up to `wanted` members in rounds. Each round goes clockwise from `point` and takes the first unchosen member
 * of every zone that has one left, so no zone gets another replica while a zone with fewer could take it.
 */
function successorsAcrossZones(
  { ids, values, members }: Continuum,
  point: number,
  wanted: number,
  { zoneOf, sizes }: ZoneLayout,
): string[] {
  const count = Math.min(wanted, ids.length);
  const chosen: number[] = [];
  for (let round = 0; chosen.length < count; round++) {
    const zonesLeft = sizes.reduce((sum, size) => sum + (size > round ? 1 : 0), 0);
    const end = Math.min(count, chosen.length + zonesLeft);
    const usedZones: number[] = [];
    for (let i = 0; chosen.length < end; i++) {
      const member = members[(point + i) % values.length];
      if (usedZones.includes(zoneOf[member]) || chosen.includes(member)) continue;
      usedZones.push(zoneOf[member]);
      chosen.push(member);
    }
  }
  return chosen.map((member) => ids[member]);
}
