/** Runs long work in short slices, so that the node keeps serving its clients. */

const SLICE_MS = 1;

export class SlicedWork {
  /** Each function runs one step, and returns true if more remain. All jobs share one slice per event-loop iteration. */
  private readonly jobs: (() => boolean)[] = [];
  private immediate: NodeJS.Immediate | undefined;

  get pending(): number {
    return this.jobs.length;
  }

  run<Result>(steps: Generator<void, Result>, done?: (result: Result) => void): void {
    this.jobs.push(() => {
      const step = steps.next();
      if (step.done) done?.(step.value);
      return !step.done;
    });
    this.immediate ??= setImmediate(this.runSlice);
  }

  /** Abandons the jobs. */
  close(): void {
    clearImmediate(this.immediate);
    this.jobs.length = 0;
  }

  private readonly runSlice = (): void => {
    this.immediate = undefined;
    const deadline = performance.now() + SLICE_MS;
    while (this.jobs.length > 0 && performance.now() < deadline) {
      const step = this.jobs.shift()!;
      const hasMore = step();
      if (hasMore) this.jobs.unshift(step);
    }
    if (this.jobs.length > 0) this.immediate ??= setImmediate(this.runSlice);
  };
}
