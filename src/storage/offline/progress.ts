/** Reports the progress of a conversion or backup at intervals. */

export interface ProgressReport {
  readonly bytes: number;
  /** An estimate. It stays below 100, because the result still has to be verified. */
  readonly percent: number;
}

export class Progress {
  private bytes = 0;
  private reportedAt = performance.now();

  constructor(
    private readonly totalBytes: number,
    private readonly report: (progress: ProgressReport) => void,
    private readonly intervalMs = 0,
  ) {}

  advance(bytes: number): void {
    this.bytes += bytes;
    if (performance.now() - this.reportedAt < this.intervalMs) return;
    this.reportedAt = performance.now();
    this.report({ bytes: this.bytes, percent: Math.min(99, Math.floor((100 * this.bytes) / (this.totalBytes + 1))) });
  }
}
