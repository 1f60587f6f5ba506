/** Finds the idempotency keys that crashes may have left unrecorded (docs/guarantees.md "Duplicates"). */
import type { Process, Revision } from './reference.js';

/** The time that a publishing node may take to record a key. */
const RECORDING_MS = 250;

interface Attempt {
  readonly publisher: Process;
  readonly sentAt: number;
  /** The time of the result, or infinity. */
  endedAt: number;
  /** True if the result says that this attempt was stored. A duplicate was published by another attempt. */
  isApplied: boolean;
}

export class UnrecordedKeys {
  private readonly attempts = new Map<string, Attempt[]>();

  /** Registers an attempt of a write. The caller sets its `endedAt` and `isApplied`. */
  sent(key: string, publisher: Process, now: number): Attempt {
    const attempt = { publisher, sentAt: now, endedAt: Number.POSITIVE_INFINITY, isApplied: false };
    this.attempts.set(key, [...(this.attempts.get(key) ?? []), attempt]);
    return attempt;
  }

  /**
   * Returns true if both the entry's leader and its publisher had crashed by `until`, the latter before it recorded the key.
   * An attempt without a result may have published the entry, unless another node had to record the key by `retriedAt`.
   */
  includes({ leader, writer, time }: Revision, retriedAt: number, until: number): boolean {
    if (leader === undefined || leader.crashedAt > until) return false;
    const attempts = this.attempts.get(writer.key) ?? [];
    const isRecorded = ({ publisher, endedAt, isApplied }: Attempt): boolean =>
      isApplied && endedAt + RECORDING_MS < Math.min(publisher.crashedAt, retriedAt);
    if (attempts.some(isRecorded)) return false;
    return attempts.some(
      ({ publisher, sentAt, endedAt }) =>
        sentAt <= time && time <= endedAt && publisher.crashedAt <= Math.min(until, endedAt + RECORDING_MS),
    );
  }
}
