/**
 * Leases the messages of one pull consumer to its waiting pulls, and moves those without attempts left to the dead-letter
 * channel. It reads one page at a time and decides only when the page has arrived, so no message is reserved meanwhile.
 */

import type { Tuning } from '../../mesh-options.js';
import type { PublishResult } from '../../message.js';
import { hash128 } from '../../peers/hash128.js';
import type { Cancel } from '../../ports.js';
import type { Entry } from '../log/entry-log.js';
import { type LedChannel, runningTime } from './led-channel.js';
import type { Run } from './pending.js';
import type { ConsumerId, LeasedMessage, PullOptions, Respond } from './protocol.js';
import type { ReadAhead } from './read-ahead.js';
import type { ConsumerRecord } from './record.js';

/** The delay before a failed read or a failed move to the dead-letter channel is repeated. */
const RETRY_MS = 1000;
/** The maximum number of messages that one step moves to the dead-letter channel. */
const DEAD_LETTERS_PER_STEP = 100;
const DEAD_LETTER_SUFFIX = ':dead';

interface WaitingPull {
  readonly options: PullOptions;
  readonly respond: Respond<'pull'>;
  readonly deadline: number;
}

export interface DispatcherDeps {
  readonly readAhead: ReadAhead;
  /** Publishes to a durable channel with an idempotency key, and reports whether the message is stored. */
  publish(channel: string, entry: Entry, key: string, done: (result: Pick<PublishResult, 'problem'>) => void): void;
  /** Called when the dispatcher has nothing left to do. */
  finished(): void;
}

export const deadLetterChannelOf = (
  channel: string,
  { deadLetterChannel }: Pick<PullOptions, 'deadLetterChannel'>,
): string => deadLetterChannel ?? channel + DEAD_LETTER_SUFFIX;

/** The setting does not apply to a dead-letter channel, which would otherwise need its own dead-letter channel. */
export const maxAttemptsOf = (
  channel: string,
  { maxAttempts }: Pick<PullOptions, 'maxAttempts'>,
  tuning: Tuning,
): number => maxAttempts ?? (channel.endsWith(DEAD_LETTER_SUFFIX) ? 0 : tuning.consumerMaxAttempts);

export class Dispatcher {
  private waiting: WaitingPull[] = [];
  private isReading = false;
  private isMoving = false;
  /** A finished dispatcher does not keep its stream in the cache, so it must not use it. */
  private isFinished = false;
  private moveAfter = 0;
  /** True if no pull has been notified of the current gap, so that one must return even without messages. */
  private isGapNew = false;
  private cancelTimer: Cancel = () => {};

  constructor(
    private readonly channel: LedChannel,
    private readonly id: ConsumerId,
    private readonly deps: DispatcherDeps,
  ) {}

  add(options: PullOptions, respond: Respond<'pull'>): void {
    this.waiting.push({ options, respond, deadline: this.channel.term.context.clock.now() + options.waitMs });
    this.run();
  }

  /** Does whatever is possible now. Call it after any change of the consumer or its channel. */
  run(): void {
    if (this.isFinished) return;
    const record = this.channel.isLed ? this.channel.find(this.id) : undefined;
    this.cancelTimer();
    if (record?.kind !== 'pull') {
      this.refuseAll();
      if (!this.isReading && !this.isMoving) this.finish();
      return;
    }
    const now = runningTime(this.channel.term);
    this.skipRemoved(record);
    this.moveExhausted(record, now);
    if (this.isReading) return;
    const range = this.availableRange(record, now);
    if (range !== null) return this.read(range);
    this.endWaits(record);
    this.schedule(record, now);
  }

  private refuseAll(): void {
    for (const { respond } of this.waiting.splice(0)) respond(null);
  }

  private isExhausted(record: ConsumerRecord, { attempts }: Run): boolean {
    const maxAttempts = maxAttemptsOf(this.id.channel, record, this.channel.term.context.tuning);
    return maxAttempts > 0 && attempts >= maxAttempts;
  }

  /** Forgets the messages that retention has removed. A worker can still finish a leased one, so it stays for now. */
  private skipRemoved(record: ConsumerRecord): void {
    const { beforeOldest, term } = this.channel;
    const now = runningTime(term);
    let missed = Math.max(0, beforeOldest - record.offset);
    if (record.pending.runs[0]?.from <= beforeOldest)
      record.pending.update(0, beforeOldest, (part) => {
        if (part.leaseEnd > now) return part;
        missed += part.to - part.from + 1;
        return null;
      });
    if (missed === 0) return;
    record.offset = Math.max(record.offset, beforeOldest);
    record.gapAt = record.offset;
    this.isGapNew = true;
    term.context.meter.count('consumer_missed_total', missed);
    this.channel.save(this.id, record);
  }

  /** Returns the offsets that include the next messages for the waiting pulls, or null if there are none. */
  private availableRange(record: ConsumerRecord, now: number): { from: number; to: number } | null {
    let wanted = this.waiting.reduce((sum, { options }) => sum + options.max, 0);
    let from = 0;
    let to = 0;
    const include = (first: number, last: number): void => {
      if (wanted === 0 || first > last) return;
      from ||= first;
      to = Math.min(last, first + wanted - 1);
      wanted -= to - first + 1;
    };
    for (const run of record.pending.runs)
      if (run.leaseEnd <= now && !this.isExhausted(record, run)) include(run.from, run.to);
    include(record.offset + 1, Math.min(this.channel.state.committed, record.offset + this.roomOf(record)));
    return from === 0 ? null : { from, to };
  }

  private roomOf({ pending }: ConsumerRecord): number {
    return this.channel.term.context.tuning.consumerMaxPending - pending.size;
  }

  private read({ from, to }: { from: number; to: number }): void {
    const { channel } = this;
    this.isReading = true;
    this.deps.readAhead.read(channel, this.id.name, from, to, (entries) => {
      this.isReading = false;
      const record = channel.isLed ? channel.find(this.id) : undefined;
      if (entries === null) this.refuseAll();
      else if (record?.kind === 'pull') this.lease(record, entries);
      this.run();
    });
  }

  /** Distributes a page among the waiting pulls, in the order of their arrival. */
  private lease(record: ConsumerRecord, entries: readonly Entry[]): void {
    const { channel, id } = this;
    const { pending } = record;
    const now = runningTime(channel.term);
    this.skipRemoved(record);
    let next = 0;
    while (next < entries.length && this.waiting.length > 0) {
      const { options, respond } = this.waiting[0];
      const leaseEnd = now + options.leaseMs;
      const before = record.offset;
      const last = before + this.roomOf(record);
      const messages: LeasedMessage[] = [];
      for (; next < entries.length && messages.length < options.max; next++) {
        const { offset, data, binary } = entries[next];
        let attempts = 1;
        if (offset === record.offset + 1 && offset <= last) record.offset = offset;
        else {
          const run = pending.find(offset);
          if (run === undefined || run.leaseEnd > now || this.isExhausted(record, run)) continue;
          attempts += run.attempts;
          pending.update(offset, offset, () => ({ attempts, leaseEnd }));
          channel.term.context.meter.count('consumer_redeliveries_total');
        }
        messages.push({ channel: id.channel, data, binary, position: channel.positionAt(offset), attempts });
      }
      if (messages.length === 0) return;
      if (record.offset > before) pending.append({ from: before + 1, to: record.offset, attempts: 1, leaseEnd });
      this.waiting.shift();
      this.isGapNew = false;
      channel.save(id, record);
      channel.confirm<'pull'>({ ok: true, messages, gap: record.gapAt !== undefined }, respond);
    }
  }

  /** Responds without messages to the pulls whose time is up. */
  private endWaits(record: ConsumerRecord): void {
    const { channel } = this;
    const now = channel.term.context.clock.now();
    const ended = this.waiting.filter(({ deadline }, i) => deadline <= now || (i === 0 && this.isGapNew));
    if (ended.length === 0) return;
    this.waiting = this.waiting.filter((pull) => !ended.includes(pull));
    this.isGapNew = false;
    const outcome = { ok: true, messages: [], gap: record.gapAt !== undefined } as const;
    // An idle worker must not cause writes, but the creation of its consumer must be confirmed.
    for (const { respond } of ended)
      if (channel.isIdle) respond(outcome);
      else channel.confirm<'pull'>(outcome, respond);
  }

  private schedule(record: ConsumerRecord, now: number): void {
    const { clock } = this.channel.term.context;
    this.cancelTimer();
    let delay = Number.POSITIVE_INFINITY;
    for (const { deadline } of this.waiting) delay = Math.min(delay, deadline - clock.now());
    for (const run of record.pending.runs) {
      if (!this.isExhausted(record, run)) {
        if (this.waiting.length > 0) delay = Math.min(delay, run.leaseEnd - now);
      } else if (!this.isMoving) delay = Math.min(delay, Math.max(run.leaseEnd, this.moveAfter) - now);
    }
    // The limit on the delay lets a dispatcher notice the end of its term.
    if (delay !== Number.POSITIVE_INFINITY)
      this.cancelTimer = clock.after(Math.min(RETRY_MS, Math.max(1, delay)), () => this.run());
    else if (!this.isMoving) this.finish();
  }

  private finish(): void {
    if (!this.isFinished) this.deps.finished();
    this.isFinished = true;
  }

  /** A message stays pending until the dead-letter channel has stored it. The key makes a repeated move harmless. */
  private moveExhausted(record: ConsumerRecord, now: number): void {
    if (this.isMoving || now < this.moveAfter) return;
    const run = record.pending.runs.find((one) => one.leaseEnd <= now && this.isExhausted(record, one));
    if (run === undefined) return;
    const { channel, id } = this;
    const { resetAt } = record;
    const target = deadLetterChannelOf(id.channel, record);
    const { a, b } = hash128(`${id.channel} ${id.name} ${resetAt}`);
    this.isMoving = true;
    const to = Math.min(run.to, run.from + DEAD_LETTERS_PER_STEP - 1);
    channel.term.pages.loadPage(channel.stream, run.from, to, (page) => {
      const entries = typeof page === 'string' ? [] : page.entries;
      let remaining = entries.length + 1;
      const moved = (): void => {
        if (--remaining > 0) return;
        this.isMoving = false;
        channel.term.context.clock.defer(() => this.run());
      };
      if (typeof page === 'string') this.moveAfter = now + RETRY_MS;
      for (const entry of entries)
        this.deps.publish(target, entry, `dead-${a}-${b}-${entry.offset}`, ({ problem }) => {
          if (problem === undefined) this.removeMoved(entry.offset, resetAt);
          else this.postponeMove(target, problem);
          moved();
        });
      moved();
    });
  }

  private removeMoved(offset: number, resetAt: number): void {
    const { channel, id } = this;
    const record = channel.isLed ? channel.find(id) : undefined;
    if (record?.resetAt !== resetAt || record.pending.remove(offset, offset) === 0) return;
    channel.term.context.meter.count('consumer_dead_letters_total');
    channel.save(id, record);
  }

  private postponeMove(target: string, problem: string): void {
    const { term } = this.channel;
    if (this.moveAfter === 0)
      term.context.log.warn('cannot move a message to the dead-letter channel; it stays pending until that succeeds', {
        channel: this.id.channel,
        consumer: this.id.name,
        deadLetterChannel: target,
        problem,
      });
    this.moveAfter = runningTime(term) + RETRY_MS;
  }
}
