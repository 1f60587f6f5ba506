/**
 * Finds the busiest of any number of groups in bounded memory, with a variant of the Misra-Gries algorithm. A load is never
 * overestimated, and is underestimated by at most 2 / MAX_CANDIDATES of the total.
 */
import { retainedText } from '../../../runtime/retained.js';

export const MAX_CANDIDATES = 2048;

export interface Candidate {
  readonly name: string;
  load: number;
}

export class Candidates {
  private readonly byName = new Map<string, Candidate>();

  add(name: string, load: number): void {
    const known = this.byName.get(name);
    if (known !== undefined) {
      known.load += load;
      return;
    }
    if (this.byName.size >= MAX_CANDIDATES) this.subtractMedian();
    const candidate = { name: retainedText(name), load };
    this.byName.set(candidate.name, candidate);
  }

  /** Removes all candidates and returns them, busiest first. */
  take(): Candidate[] {
    const all = [...this.byName.values()];
    this.byName.clear();
    return all.sort((a, b) => b.load - a.load);
  }

  /** Removes at least half of the candidates. */
  private subtractMedian(): void {
    const all = this.take();
    const median = all[all.length >> 1].load;
    for (const candidate of all) {
      candidate.load -= median;
      if (candidate.load > 0) this.byName.set(candidate.name, candidate);
    }
  }
}
