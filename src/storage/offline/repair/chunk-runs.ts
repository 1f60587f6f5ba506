/** Summarizes the chunks of one log. A log can have billions, so neighbors are joined if no decision can separate them. */
import type { Head, OffsetRange } from '../../../core/history/durable/model/store.js';

/** One chunk, or several with consecutive offsets. */
export interface ChunkRun extends OffsetRange {
  /** The last offset of the first chunk. */
  readonly firstEnd: number;
  readonly chunks: number;
  readonly bytes: number;
  /** The sum of the checksums modulo 2^32. */
  readonly checksum: number;
  readonly isUncovered: boolean;
}

/** Nothing is joined until a log has this many chunks. */
const MIN_RUNS = 8192;
/** No chunk has this many entries, so a later chunk cannot overlap the offsets that are further back. */
const MAX_OVERLAP = 2048;

export class ChunkRuns {
  /** In the order of their last offsets. They can overlap if a truncated chunk has returned. */
  runs: ChunkRun[] = [];
  private limit = MIN_RUNS;

  constructor(private readonly head: Head) {}

  add(run: ChunkRun): void {
    this.runs.push(run);
    if (this.runs.length < this.limit) return;
    this.joinBefore(run.to - MAX_OVERLAP);
    this.limit = Math.max(MIN_RUNS, 2 * this.runs.length);
  }

  private joinBefore(end: number): void {
    const { runs } = this;
    const { firstOffset, lastOffset } = this.head;
    const overlapStarts = new Set(runs.filter(({ from }, i) => from <= runs[i - 1]?.to).map(({ from }) => from));
    const partOf = ({ to }: ChunkRun): number => Number(to >= firstOffset) + Number(to > lastOffset);
    this.runs = [];
    for (const [i, run] of runs.entries()) {
      const last = this.runs.at(-1);
      const isNeighbor =
        last?.to === run.from - 1 && last.isUncovered === run.isUncovered && partOf(last) === partOf(run);
      const isContested = overlapStarts.has(run.from) || runs[i + 1]?.from <= run.to;
      if (isNeighbor && !isContested && run.to < end) this.runs[this.runs.length - 1] = joinedRun(last, run);
      else this.runs.push(run);
    }
  }
}

const joinedRun = (a: ChunkRun, b: ChunkRun): ChunkRun => ({
  ...a,
  to: b.to,
  chunks: a.chunks + b.chunks,
  bytes: a.bytes + b.bytes,
  checksum: (a.checksum + b.checksum) >>> 0,
});

/** Selects runs that do not overlap. It starts at the end, because the key of a chunk is its last offset. */
export function chainOf(runs: readonly ChunkRun[]): ChunkRun[] {
  const chain: ChunkRun[] = [];
  for (const run of runs.toReversed()) if (chain.length === 0 || run.to < chain.at(-1)!.from) chain.push(run);
  return chain.reverse();
}
