/**
 * One attempt to run a deadline. A node claims a due deadline by postponing it with a conditional write, runs the
 * handler, and then removes the key. If the handler or its node fails, the deadline becomes due again.
 */
import { formatPosition } from '../../core/history/log/position.js';
import type { MapWrite } from '../../core/message/map.js';
import { CompletedWrites } from './completed-writes.js';
import type { DueDeadline, Maps } from './schedule.js';
import {
  decodeDeadline,
  encodeDeadline,
  newDeadline,
  retryDelayMs,
  type StoredDeadline,
  withRecurrence,
} from './stored-deadline.js';

/** Maximum number of writes that conflict with the claims of other attempts. */
const MAX_CONFLICTS = 100;

/** Receives an error message, or null. */
type Done = (problem: string | null) => void;
/** The new value of a deadline, or null to remove it. */
type Change = { readonly stored: StoredDeadline; readonly writes?: CompletedWrites } | null;

interface Timing {
  readonly now: number;
  readonly attemptMs: number;
  /** A random number from 0 to 1. */
  readonly jitter: number;
}

export class Attempt {
  readonly writes = new CompletedWrites();
  isFinished = false;
  private current: DueDeadline;
  /** The time of the next attempt if this one fails. */
  private retryAt = 0;

  constructor(
    private readonly maps: Maps,
    readonly channel: string,
    readonly deadline: DueDeadline,
    /** True for a recurring deadline that is no longer declared. Its code may be gone, so a failure removes it too. */
    readonly isLast: boolean,
  ) {
    this.current = deadline;
    this.writes.merge(deadline.headers);
  }

  /**
   * Postpones the deadline by its retry delay, or by `attemptMs` if that is longer. `isClaimed` is false if another node was
   * first, or if the deadline has been moved or canceled.
   */
  claim({ now, attemptMs, jitter }: Timing, done: (isClaimed: boolean, problem: string | null) => void): void {
    const { key, attempts, json } = this.current.stored;
    this.retryAt = now + retryDelayMs(attempts, jitter);
    const stored = { at: Math.max(this.retryAt, now + attemptMs), key, attempts: attempts + 1, json };
    this.maps.write(this.channel, this.writeOf({ stored, writes: this.writes }), (outcome) => {
      if (!outcome.ok) return done(false, outcome.problem);
      if (outcome.suppressed === null)
        this.current = { ...this.current, stored, position: formatPosition(outcome.position) };
      done(outcome.suppressed === null, null);
    });
  }

  /** Removes the deadline, or repeats it with a new key at the time `againAt`. */
  finish(againAt: number | undefined, done: Done): void {
    const change = ({ json }: StoredDeadline): Change =>
      againAt === undefined ? null : { stored: newDeadline(againAt, this.isLast ? withRecurrence(json, false) : json) };
    this.update(change, (problem) => {
      this.isFinished = problem === null;
      done(problem);
    });
  }

  /**
   * Ends the attempt. Unless the deadline has finished, this stores the completed writes for the next attempt, and
   * shortens a claim that lasts longer than the retry delay.
   */
  close(done: Done): void {
    const { writes, retryAt, deadline } = this;
    if (this.isFinished) return done(null);
    if (this.isLast) return this.finish(undefined, done);
    // The claim of a later attempt must keep its time.
    const isOwnClaim = ({ attempts }: StoredDeadline): boolean => attempts === deadline.stored.attempts + 1;
    const change = (stored: StoredDeadline): Change => ({
      stored: isOwnClaim(stored) ? { ...stored, at: retryAt } : stored,
      writes,
    });
    writes.whenIdle(() =>
      writes.hasChanged || this.current.stored.at > retryAt ? this.update(change, done) : done(null),
    );
  }

  /** Changes the deadline, unless it has been moved or canceled while the handler ran. */
  private update(change: (stored: StoredDeadline) => Change, done: Done, conflicts = 0): void {
    const { maps, channel } = this;
    const { name, stored: own } = this.current;
    maps.write(channel, this.writeOf(change(own)), (outcome) => {
      if (!outcome.ok) return done(outcome.problem);
      if (outcome.suppressed !== 'key_changed') return done(null);
      if (conflicts === MAX_CONFLICTS) return done(`other writers changed it ${MAX_CONFLICTS} times in a row`);
      maps.read(channel, { key: name }, (read) => {
        if (!read.ok) return done(read.problem);
        const [entry] = read.state.entries;
        const stored = entry && decodeDeadline(entry.data);
        if (stored?.key !== own.key) return done(null);
        this.current = { name, stored, headers: entry.headers, position: formatPosition(read.state.position) };
        this.writes.merge(entry.headers);
        this.update(change, done, conflicts + 1);
      });
    });
  }

  private writeOf(change: Change): MapWrite {
    const { name: key, position: ifUnchangedSince } = this.current;
    if (change === null) return { op: 'remove', key, ifUnchangedSince };
    const data = encodeDeadline(change.stored);
    return { op: 'set', key, data, binary: false, metadata: change.writes?.toMetadata(), ifUnchangedSince };
  }
}
