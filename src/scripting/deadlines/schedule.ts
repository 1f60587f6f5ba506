/** A node's copy of one map of deadlines. A refresh transfers and decodes only the values that have changed. */
import { formatPosition } from '../../core/history/log/position.js';
import type { MapEntry, MapFailure, MapReadOutcome } from '../../core/message/map.js';
import type { Position } from '../../core/message/message.js';
import { retainedText } from '../../runtime/retained.js';
import type { ScriptHost } from '../host.js';
import { decodeDeadline, firstDueAt, type StoredDeadline } from './stored-deadline.js';

export type Maps = NonNullable<ScriptHost['maps']>;

/** A deadline counts as overdue if it has not finished this long after the time that its first attempt may take. */
const OVERDUE_MS = 20_000;

export interface DueDeadline {
  readonly name: string;
  readonly stored: StoredDeadline;
  readonly headers: string;
  /** A position of the map at which the deadline had this value. */
  readonly position: string;
}

export interface ScheduleStatus {
  readonly map: string;
  readonly total: number;
  readonly overdue: number;
  /** The deadline that has been overdue for the longest time. */
  readonly oldest: { readonly name: string; readonly overdueSeconds: number; readonly attempts: number } | null;
  /** Why the map cannot be used, unless it is only unavailable. */
  readonly problem: string | null;
}

interface Item extends Pick<MapEntry, 'key' | 'offset' | 'headers'> {
  /** Null for a value that is not a deadline. */
  readonly stored: StoredDeadline | null;
}

export class Schedule {
  /** In the order of their offsets. */
  private items: Item[] = [];
  private position: Position | undefined;
  private earliest = Number.POSITIVE_INFINITY;
  private problem: string | null = null;

  constructor(
    readonly channel: string,
    private readonly maps: Pick<Maps, 'read'>,
  ) {}

  /** Brings the copy up to date. Do not call it again before `done` has run. */
  refresh(done: (failure: MapFailure | null) => void): void {
    const finish = (outcome: MapReadOutcome): void => {
      this.problem = outcome.ok || outcome.reason === 'unavailable' ? null : outcome.problem;
      done(outcome.ok ? null : outcome);
    };
    const readChanges = (): void =>
      this.maps.read(this.channel, { known: this.position }, (outcome) => {
        if (!outcome.ok || this.apply(outcome)) return finish(outcome);
        this.position = undefined;
        readChanges();
      });
    const known = this.position;
    if (known === undefined) return readChanges();
    this.maps.read(this.channel, { countOnly: true }, (outcome) =>
      outcome.ok && formatPosition(outcome.state.position) !== formatPosition(known) ? readChanges() : finish(outcome),
    );
  }

  /** Returns false if the leader has omitted an entry that this copy lacks. */
  private apply({ state, keptOffsets = [] }: Extract<MapReadOutcome, { ok: true }>): boolean {
    const items: Item[] = [];
    for (const item of this.items) if (item.offset === keptOffsets[items.length]) items.push(item);
    if (items.length < keptOffsets.length) return false;
    for (const { key, offset, headers, data } of state.entries)
      items.push({
        key: retainedText(key),
        offset,
        headers: headers && retainedText(headers),
        stored: decodeDeadline(data),
      });
    this.items = items;
    this.position = state.position;
    this.earliest = Number.POSITIVE_INFINITY;
    for (const { stored } of items) if (stored !== null && stored.at < this.earliest) this.earliest = stored.at;
    return true;
  }

  /** Returns the due deadlines, with the oldest first. */
  due(now: number): DueDeadline[] {
    if (now < this.earliest || this.position === undefined) return [];
    const position = formatPosition(this.position);
    return this.items
      .filter(({ stored }) => stored !== null && stored.at <= now)
      .sort((a, b) => a.stored!.at - b.stored!.at)
      .map(({ key, stored, headers }) => ({ name: key, stored: stored!, headers, position }));
  }

  find(name: string): DueDeadline | undefined {
    const item = this.items.findLast(({ key }) => key === name);
    if (!item?.stored || this.position === undefined) return undefined;
    return { name, stored: item.stored, headers: item.headers, position: formatPosition(this.position) };
  }

  /** `attemptMs` is how long a handler may run. */
  status(now: number, attemptMs: number): ScheduleStatus {
    let total = 0;
    let overdue = 0;
    let oldest: ScheduleStatus['oldest'] = null;
    let longestMs = 0;
    for (const { key, stored } of this.items) {
      if (stored === null) continue;
      total++;
      const lateMs = now - firstDueAt(stored);
      if (lateMs < attemptMs + OVERDUE_MS) continue;
      overdue++;
      if (lateMs <= longestMs) continue;
      longestMs = lateMs;
      oldest = { name: key, overdueSeconds: Math.floor(lateMs / 1000), attempts: stored.attempts };
    }
    return { map: this.channel, total, overdue, oldest, problem: this.problem };
  }
}
