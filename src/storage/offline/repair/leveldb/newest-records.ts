/**
 * Merges the files of a database into the newest version of each record. LevelDB returns the version in the highest level,
 * which is an older one after a faulty compaction. This merge compares the sequence numbers instead.
 */
import type { KeySpan } from '../../../records/keys.js';
import type { Source } from './database-files.js';
import type { Version } from './version.js';

export interface FoundRecord {
  readonly key: Buffer;
  /** A view of a whole table, so it must be copied if it is kept. */
  readonly value: Buffer;
  /** True if a newer version or a deletion of the record may have been lost. */
  readonly isUncovered: boolean;
}

/** Receives a range of keys in which versions were lost. */
type LossListener = (span: KeySpan) => void;

class OpenSource {
  current: Version | undefined;
  readonly rank: number;
  private readonly versions: Iterator<Version>;

  constructor(
    source: Source,
    private readonly onLoss: LossListener,
  ) {
    this.rank = source.rank;
    this.versions = source.versions();
    this.advance(source.smallest);
  }

  advance(previousKey: Buffer): void {
    const next: Version | undefined = this.versions.next().value;
    this.current = next;
    if (next?.followsGap) this.onLoss({ from: Buffer.from(previousKey), to: Buffer.from(next.key) });
  }
}

interface Candidate {
  readonly version: Version;
  readonly rank: number;
}

function isNewer(a: Candidate, b: Candidate | null): boolean {
  if (b === null) return true;
  const [first, second] = [a.version.sequence, b.version.sequence];
  return first === null || second === null ? a.rank < b.rank : first > second;
}

/** Yields the records in the order of their keys. If the newest version is unreadable, it yields the one before. */
export function* newestRecords(sources: readonly Source[], onLoss: LossListener): Iterable<FoundRecord> {
  const waiting = sources.toSorted((a, b) => b.smallest.compare(a.smallest));
  let open: OpenSource[] = [];
  while (open.length + waiting.length > 0) {
    let key: Buffer | undefined;
    for (const { current } of open) if (key === undefined || current!.key.compare(key) < 0) key = current!.key;
    if (key === undefined || (waiting.length > 0 && waiting.at(-1)!.smallest.compare(key) <= 0))
      open.push(new OpenSource(waiting.pop()!, onLoss));
    else {
      const record = takeRecord(open, key, onLoss);
      if (record !== null) yield record;
    }
    if (open.some(({ current }) => current === undefined)) open = open.filter(({ current }) => current !== undefined);
  }
}

/** Advances all sources beyond the key. Returns null if the record was deleted or has no readable version. */
function takeRecord(open: readonly OpenSource[], key: Buffer, onLoss: LossListener): FoundRecord | null {
  let newest: Candidate | null = null;
  let unreadable: Candidate | null = null;
  let gapRank = Number.POSITIVE_INFINITY;
  for (const source of open) {
    const { rank } = source;
    // A gap after a version of this key does not matter, because it can hide only older versions.
    if (source.current!.followsGap) gapRank = Math.min(gapRank, rank);
    for (; source.current?.key.equals(key); source.advance(key)) {
      const candidate = { version: source.current, rank };
      if (source.current.value !== 'unreadable') newest = isNewer(candidate, newest) ? candidate : newest;
      else if (source.current.sequence !== null && isNewer(candidate, unreadable)) unreadable = candidate;
    }
  }
  const isUnreadable = unreadable !== null && isNewer(unreadable, newest);
  if (isUnreadable) onLoss({ from: Buffer.from(key), to: Buffer.from(key) });
  if (newest === null || typeof newest.version.value === 'string') return null;
  return { key, value: newest.version.value, isUncovered: isUnreadable || gapRank <= newest.rank };
}
