/**
 * The clock by which durable messages age. While the node runs, it follows the monotonic clock, so a step of the wall
 * clock has no effect. Only the time during which the node was stopped must come from wall clocks, and it counts only
 * as far as the other nodes confirm it. See docs/internals/durability.md.
 */

import type { CoreContext } from '../../context.js';
import type { ClockGap, ClockRecord } from './store.js';

/** The clock readings that a node reports to the coordinator. */
export interface ClockReport {
  readonly wallTime: number;
  readonly runningMs: number | null;
  /** The downtime that the node's wall clock shows and that it has not counted yet. */
  readonly downtimeMs: number;
}

export interface ClockAgreement {
  readonly runningMs: number;
  /** The time for which all nodes were stopped, according to the clock that shows the least. */
  readonly outageMs: number;
  /** The nodes whose wall clocks differ from the median by more than `TOLERANCE_MS`. */
  readonly differing: readonly string[];
}

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const TOLERANCE_MS = MINUTE_MS;
/** A shorter outage counts at once. A longer one counts after the delay, in which an operator can correct the clocks. */
const SHORT_OUTAGE_MS = 5 * MINUTE_MS;
const CONFIRMATION_DELAY_MS = 30 * MINUTE_MS;
/** A longer outage is more likely to be a wrong clock, so it never counts. */
const MAX_OUTAGE_MS = 90 * DAY_MS;
/** The highest `ttlSeconds`. No message is older than a gap of this age. */
const MAX_TTL_MS = 365 * DAY_MS;
const MAX_GAPS = 16;
/** A node saves its clock when the wall clock has moved against it by more than this. */
export const STEP_MS = 1000;

export function agreeOnTime(
  nodes: readonly { readonly nodeId: string; readonly clock: ClockReport }[],
): ClockAgreement {
  const counting = nodes.map(({ clock }) => clock).filter(({ runningMs }) => runningMs !== null);
  const runningMs = Math.max(0, ...counting.map((clock) => clock.runningMs!));
  const shortest = Math.min(...counting.map((clock) => clock.runningMs! + clock.downtimeMs - runningMs));
  const median = nodes.map(({ clock }) => clock.wallTime).sort((a, b) => a - b)[nodes.length >> 1];
  return {
    runningMs,
    outageMs: counting.length === 0 ? 0 : Math.max(0, shortest),
    differing: nodes
      .filter(({ clock }) => Math.abs(clock.wallTime - median) > TOLERANCE_MS)
      .map(({ nodeId }) => nodeId),
  };
}

function ageAt(now: number, gaps: readonly ClockGap[], time: number): number {
  let age = now - time;
  for (const { from, to } of gaps) if (to > time) age -= to - Math.max(from, time);
  return age;
}

/** Converts a stored time to milliseconds since the Unix epoch, so that the message keeps its age. */
export function wallTimeOf(record: ClockRecord, time: number): number {
  return Math.max(0, record.wallTime - ageAt(record.time, record.gaps, time));
}

export class RetentionClock {
  /** The nodes whose wall clocks differ from the others'. No outage is confirmed while there are any. */
  differing: readonly string[] = [];
  /** This clock and the shared running time, each minus the monotonic clock. */
  private base: number;
  private runningBase: number | null;
  private gaps: readonly ClockGap[];
  /** The wall clock minus this clock before the restart, or null once the downtime has been dealt with. */
  private offsetBeforeStart: number | null;

  constructor(
    private readonly context: Pick<CoreContext, 'clock' | 'log'>,
    private readonly wall: { wallTime(): number },
    record: ClockRecord | null,
  ) {
    const now = context.clock.now();
    this.base = (record?.time ?? wall.wallTime()) - now;
    this.runningBase = record?.runningMs == null ? null : record.runningMs - now;
    this.gaps = record?.gaps ?? [];
    this.offsetBeforeStart = record && record.wallTime - record.time;
  }

  now(): number {
    return Math.floor(this.base + this.context.clock.now());
  }

  ageOf(time: number): number {
    return Math.max(0, ageAt(this.now(), this.gaps, time));
  }

  /** Returns the time of a message with this age. */
  timeAt(ageMs: number): number {
    let time = this.now() - ageMs;
    for (let i = this.gaps.length - 1; i >= 0; i--)
      if (this.gaps[i].to > time) time -= this.gaps[i].to - this.gaps[i].from;
    return Math.max(0, Math.round(time));
  }

  /** The length of the outages that will count once they are confirmed. */
  get unconfirmedMs(): number {
    return this.gaps.reduce((sum, { from, to, confirmAt }) => sum + (confirmAt === 0 ? 0 : to - from), 0);
  }

  /** The time for which the cluster has run. It is nearly equal on all nodes, and null before the first roster. */
  get runningMs(): number | null {
    return this.runningBase === null ? null : Math.floor(this.runningBase + this.context.clock.now());
  }

  private get offset(): number {
    return this.wall.wallTime() - this.now();
  }

  report(): ClockReport {
    // A smaller step may not have been saved before a crash, and counting it would expire messages early.
    const downtimeMs = Math.max(0, this.offset - (this.offsetBeforeStart ?? Number.POSITIVE_INFINITY) - STEP_MS);
    return { wallTime: this.wall.wallTime(), runningMs: this.runningMs, downtimeMs };
  }

  record(): ClockRecord {
    const time = this.now();
    const wallTime = Math.max(0, time + (this.offsetBeforeStart ?? this.offset));
    return { time, wallTime, runningMs: this.runningMs, gaps: this.gaps };
  }

  /** Counts the node's downtime, as far as its own clock and the others agree. No message is stamped before this. */
  resume(agreement: ClockAgreement): void {
    const { downtimeMs, runningMs } = this.report();
    const provenMs = Math.min(downtimeMs, Math.max(0, agreement.runningMs - (runningMs ?? agreement.runningMs)));
    // A store from an older release has no running time, so only this node's clock can measure its downtime.
    const outageMs = Math.min(downtimeMs - provenMs, runningMs === null ? downtimeMs : agreement.outageMs);
    this.offsetBeforeStart = null;
    this.base += provenMs;
    this.countOutage(outageMs);
    const shortMs = agreement.outageMs <= SHORT_OUTAGE_MS ? agreement.outageMs : 0;
    this.follow({ ...agreement, runningMs: agreement.runningMs + shortMs });
    if (downtimeMs - provenMs - outageMs > TOLERANCE_MS)
      this.warn(
        `this node's clock shows a downtime of ${formatDuration(downtimeMs)}, which the other nodes do not confirm; durable messages age by ${formatDuration(provenMs + outageMs)} instead`,
      );
  }

  private countOutage(ms: number): void {
    if (ms > MAX_OUTAGE_MS)
      return this.warn(
        `the clock shows a downtime of ${formatDuration(ms)}, which does not count toward the ttlSeconds of durable messages because it exceeds ${formatDuration(MAX_OUTAGE_MS)}; check the clock`,
      );
    const from = this.now();
    this.base += ms;
    if (ms <= SHORT_OUTAGE_MS) return;
    const to = this.now();
    this.gaps = [...this.gaps, { from, to, confirmAt: to + CONFIRMATION_DELAY_MS, offset: this.offset }];
    if (this.gaps.length > MAX_GAPS) {
      const [first, second, ...rest] = this.gaps;
      this.gaps = [{ ...first, to: second.to, confirmAt: 0 }, ...rest];
    }
    this.warn(
      `the clock shows a downtime of ${formatDuration(ms)}; it counts toward the ttlSeconds of durable messages in ${formatDuration(CONFIRMATION_DELAY_MS)}, unless the clock is corrected before then`,
    );
  }

  /** Keeps the running time equal on all nodes. It does not affect the age of messages on a running node. */
  follow({ runningMs, differing }: ClockAgreement): void {
    if (this.offsetBeforeStart === null && (this.runningMs ?? -1) < runningMs)
      this.runningBase = runningMs - this.context.clock.now();
    if (differing.length > 0 && differing.join() !== this.differing.join())
      this.warn(`the clock of ${differing.join(', ')} differs from the other nodes' by more than a minute`);
    this.differing = differing;
  }

  /** Confirms the outages that are due. Returns true if messages have become older as a result. */
  confirm(): boolean {
    const now = this.now();
    const isDue = ({ confirmAt }: ClockGap): boolean => confirmAt !== 0 && confirmAt <= now;
    if (this.offsetBeforeStart !== null || this.differing.length > 0 || !this.gaps.some(isDue)) return false;
    this.gaps = this.gaps.flatMap((gap) => {
      if (!isDue(gap)) return this.ageOf(gap.to) > MAX_TTL_MS ? [] : [gap];
      const setBackMs = gap.offset - this.offset;
      return setBackMs <= TOLERANCE_MS ? [] : [{ ...gap, to: Math.min(gap.to, gap.from + setBackMs), confirmAt: 0 }];
    });
    return true;
  }

  private warn(message: string): void {
    this.context.log.warn(message, { event: 'clock_differs' });
  }
}

/** Formats a duration for a message. */
export function formatDuration(ms: number): string {
  if (ms >= 2 * DAY_MS) return `${Math.round(ms / DAY_MS)} days`;
  if (ms >= 120 * MINUTE_MS) return `${Math.round(ms / (60 * MINUTE_MS))} hours`;
  return ms >= 2 * MINUTE_MS ? `${Math.round(ms / MINUTE_MS)} minutes` : `${Math.round(ms / 1000)} s`;
}
