/**
 * Derives the ring parameters of a view from the `cluster.ring` settings of its members. The result depends only on the
 * member records, so nodes with different settings still compute the same view (docs/internals/routing.md).
 */
import type { MemberRecord } from '../frames/index.js';
import { mostCommon } from '../util/most-common.js';
import { type Hash, hash128 } from './hash128.js';
import type { RingShape } from './ring.js';

/** The highest values that any release accepts. */
const MAX_SHAPE: RingShape = { replicateAllUpTo: 1024, replicas: 16 };

interface RingSetting extends RingShape {
  /** True for a release before 0.14.0, which always uses its own values. */
  readonly isFixed: boolean;
}

/** Returns the text for `MemberRecord.ring`. */
export function formatRingSetting({ replicateAllUpTo, replicas }: RingShape, kind: 'adaptable' | 'fixed'): string {
  return `${replicateAllUpTo} ${replicas}${kind === 'fixed' ? ' fixed' : ''}`;
}

/** Returns null if the member's setting is unknown. */
export function ringSettingOf({ ring }: MemberRecord): RingSetting | null {
  const match = /^(\d{1,4}) ([1-9]\d?)( fixed)?$/.exec(ring);
  return match && { replicateAllUpTo: Number(match[1]), replicas: Number(match[2]), isFixed: match[3] !== undefined };
}

/**
 * Returns the most common values among the owners, or among all members while no owner's setting is known. Members that
 * cannot adapt take precedence. Returns null if no setting is known.
 */
export function agreedShape(members: readonly MemberRecord[], owners: readonly MemberRecord[]): RingShape | null {
  const groups = [owners, members].map((group) => group.map(ringSettingOf).filter((setting) => setting !== null));
  const fixedGroups = groups.map((group) => group.filter(({ isFixed }) => isFixed));
  const deciding = [...fixedGroups, ...groups].find(({ length }) => length > 0);
  if (deciding === undefined) return null;
  return {
    replicateAllUpTo: mostCommon(deciding.map(({ replicateAllUpTo }) => replicateAllUpTo)),
    replicas: mostCommon(deciding.map(({ replicas }) => replicas)),
  };
}

/** Returns the part of a view's digest that does not depend on the members. */
export function shapeHash({ replicateAllUpTo, replicas }: RingShape, withGateways: boolean): Hash {
  return hash128(`ring ${replicateAllUpTo} ${replicas}${withGateways ? ' gateways' : ''}`);
}

/** The first word of every valid shape's hash, by `withGateways`. Only a cluster with an older release fills it. */
const firstWords = new Map<boolean, Uint32Array>();

function shapeAt(index: number): RingShape {
  return { replicateAllUpTo: Math.floor(index / MAX_SHAPE.replicas), replicas: (index % MAX_SHAPE.replicas) + 1 };
}

/** The inverse of `shapeHash`. Returns null if no valid shape has this hash. */
export function shapeWithHash({ a, b }: Pick<Hash, 'a' | 'b'>, withGateways: boolean): RingShape | null {
  let words = firstWords.get(withGateways);
  if (words === undefined) {
    const length = (MAX_SHAPE.replicateAllUpTo + 1) * MAX_SHAPE.replicas;
    words = Uint32Array.from({ length }, (_, index) => shapeHash(shapeAt(index), withGateways).a);
    firstWords.set(withGateways, words);
  }
  for (let index = words.indexOf(a); index !== -1; index = words.indexOf(a, index + 1))
    if (shapeHash(shapeAt(index), withGateways).b === b) return shapeAt(index);
  return null;
}
