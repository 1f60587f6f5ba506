/** Reports the progress of a conversion, backup or verification at intervals. */

export interface ProgressReport {
  readonly bytes: number;
  /** An estimate. It stays below 100, because the result still has to be verified. */
  readonly percent: number;
}

/** A verification reads the tables and then the records. The percentage refers to the current part. */
export type VerificationListener = (progress: {
  readonly part: 'tables' | 'records';
  readonly percent: number;
}) => void;

/** Returns a function that calls `action` only if the interval has passed since its creation or the previous action. */
export function throttled<Value, Result>(
  intervalMs: number,
  action: (value: Value) => Result,
): (value: Value) => Result | undefined {
  let calledAt = performance.now();
  return (value) => {
    if (performance.now() - calledAt < intervalMs) return undefined;
    calledAt = performance.now();
    return action(value);
  };
}

export class Progress {
  private bytes = 0;
  private readonly report: (progress: ProgressReport) => void;

  constructor(
    private readonly totalBytes: number,
    report: (progress: ProgressReport) => void,
    intervalMs = 0,
  ) {
    this.report = throttled(intervalMs, report);
  }

  advance(bytes: number): void {
    this.bytes += bytes;
    this.report({ bytes: this.bytes, percent: Math.min(99, Math.floor((100 * this.bytes) / (this.totalBytes + 1))) });
  }
}
