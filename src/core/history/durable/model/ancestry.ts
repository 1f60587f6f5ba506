/**
 * Detects disks that were written under a roster that the rest of the cluster does not descend from. Rule D2 prevents
 * that, unless a disk that was reverted to a snapshot votes as if it had never seen the roster.
 */

/** Identifies a roster. Numbers alone do not, because both branches of a diverged cluster use the same ones. */
export interface RosterId {
  readonly number: number;
  readonly id: string;
}

export interface Ancestry {
  /** The rosters that may have been activated before the newest accepted one, followed by that one. */
  readonly known: readonly RosterId[];
  /** `known` is complete only for numbers above this one. */
  readonly floor: number;
  /** The last roster under which this disk may have been written, or null if that is unknown. */
  readonly activated: RosterId | null;
}

interface Descendant {
  readonly diskId: string;
  readonly ancestry?: Ancestry | null;
}

const MAX_KNOWN = 128;

/** Returns the disks whose last roster is not an ancestor of the newest roster that any of the disks has used. */
export function divergedDisks(disks: readonly Descendant[]): string[] {
  const used = disks.filter(({ ancestry }) => ancestry?.activated);
  const numberOf = ({ ancestry }: Descendant): number => ancestry!.activated!.number;
  const newest = used.toSorted((a, b) => numberOf(b) - numberOf(a))[0]?.ancestry;
  if (!newest) return [];
  const isAncestor = ({ number, id }: RosterId): boolean =>
    number <= newest.floor || newest.known.some((roster) => roster.id === id);
  return used.filter(({ ancestry }) => !isAncestor(ancestry!.activated!)).map(({ diskId }) => diskId);
}

/** Returns the ancestry of a new roster. `floor` is the newest roster that a participant accepted without recording it. */
export function ancestryOf(roster: RosterId, parents: readonly Ancestry[], floor: number): Ancestry {
  const byId = new Map(parents.flatMap(({ known }) => known).map((one) => [one.id, one]));
  const all = [...byId.values(), roster].sort((a, b) => a.number - b.number);
  const dropped = all.at(-MAX_KNOWN - 1)?.number ?? 0;
  return {
    known: all.slice(-MAX_KNOWN),
    floor: Math.max(floor, dropped, ...parents.map((parent) => parent.floor)),
    activated: null,
  };
}
