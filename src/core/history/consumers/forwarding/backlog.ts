/**
 * Finds the channels whose messages are due. It keeps their names and cursors in memory, but no messages. If there are too
 * many channels, it scans the store for the others.
 */

import type { LedChannels } from '../../durable/service/led-channels.js';
import { type Cursor, cursorsIn, hasCursors } from './cursors.js';

const LOADS_PER_STEP = 250;
const STEP_MS = 5;
const MIN_SCAN_REST_MS = 2000;

/** The channels with cursors among this node's replicas. The list outlives the terms, so a new leader needs no scan. */
export class OpenChannels {
  readonly names = new Set<string>();
  /** Counts the times that a channel did not fit. `scanned` is the count at the start of the last complete scan. */
  overflows = 0;
  scanned = 0;

  constructor(private readonly limit: number) {}

  /** Returns true if the channel is in the list afterward. */
  set(name: string, hasCursors: boolean): boolean {
    if (!hasCursors) this.names.delete(name);
    else if (this.names.size < this.limit) this.names.add(name);
    else if (!this.names.has(name)) this.overflows++;
    return hasCursors && this.names.has(name);
  }
}

/** The waiting messages of one channel for one target. */
export interface Waiting {
  readonly to: string;
  readonly messages: number;
  /** The running time before which none of them is due. */
  readonly dueAt: number;
}

export interface BacklogOwner {
  /** Schedules the channel if it has due messages. */
  offer(name: string, waiting: readonly Waiting[]): void;
  /** True while no more channels can be scheduled. */
  isBusy(): boolean;
}

export class Backlog {
  /** The listed channels that this node leads, with the one that has been unchanged for longest first. */
  private readonly led = new Map<string, readonly Waiting[]>();
  /** The totals of the other channels by target, according to the last scan. */
  private unlisted = new Map<string, Waiting>();
  private scanAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly channels: LedChannels,
    private readonly open: OpenChannels,
    private readonly owner: BacklogOwner,
  ) {
    if (open.names.size > 0) this.loadLater([...open.names]);
  }

  /** Records the cursors of a channel that this node leads. */
  update(name: string, cursors: readonly Cursor[], lastOffset: number): readonly Waiting[] {
    const waiting = cursors.map((cursor) => this.waitingOf(name, cursor, lastOffset));
    this.led.delete(name);
    if (this.open.set(name, cursors.length > 0)) this.led.set(name, waiting);
    this.owner.offer(name, waiting);
    return waiting;
  }

  /** The running time goes back in a restore, so a cursor from the future is due at once, which corrects it. */
  waitingOf(name: string, { to, offset, since }: Cursor, lastOffset: number): Waiting {
    const now = this.channels.runningTime;
    const rule = this.channels.ruleOf(name)?.forward?.find((one) => one.to === to);
    return { to, messages: lastOffset - offset, dueAt: since > now ? now : since + (rule?.unacknowledgedMs ?? 0) };
  }

  /** Reads the cursors of a replica, without adding it to the cache. Returns them if this node leads the channel. */
  load(name: string): readonly Waiting[] {
    const view = this.channels.peek(name);
    const cursors = view === null ? [] : cursorsIn(view.attachments);
    if (this.channels.leads(name)) return this.update(name, cursors, view?.head.lastOffset ?? 0);
    this.open.set(name, cursors.length > 0);
    return [];
  }

  find(name: string): readonly Waiting[] | undefined {
    return this.led.get(name);
  }

  /** Offers the listed channels to the owner, and starts a scan if there are others. */
  sweep(): void {
    for (const [name, waiting] of this.led) this.owner.offer(name, waiting);
    if (this.open.overflows > this.open.scanned && this.channels.context.clock.now() >= this.scanAt) this.scan();
  }

  /** Returns the number of waiting messages and the earliest due time for each target. */
  totals(): Map<string, Waiting> {
    const totals = new Map(this.unlisted);
    for (const waiting of this.led.values()) addTo(totals, waiting);
    return totals;
  }

  private loadLater(names: string[]): void {
    this.channels.context.clock.after(STEP_MS, () => {
      if (this.channels.hasEnded) return;
      for (const name of names.splice(-LOADS_PER_STEP)) this.load(name);
      if (names.length > 0) this.loadLater(names);
    });
  }

  private scan(): void {
    const { channels, open } = this;
    const { clock } = channels.context;
    const { overflows } = open;
    const startedAt = clock.now();
    const unlisted = new Map<string, Waiting>();
    this.scanAt = Number.POSITIVE_INFINITY;
    channels.scanSynced({
      readsAttachments: true,
      isBusy: () => this.owner.isBusy(),
      visit: (page) => {
        for (const stored of page) {
          if (open.names.has(stored.channel) || !channels.mayHaveAttachments(stored)) continue;
          if (!hasCursors(channels.attachmentsOf(stored))) continue;
          const waiting = this.load(stored.channel);
          if (!open.names.has(stored.channel)) addTo(unlisted, waiting);
        }
      },
      end: () => {
        open.scanned = overflows;
        this.unlisted = unlisted;
        this.scanAt = clock.now() + Math.max(MIN_SCAN_REST_MS, (clock.now() - startedAt) / 2);
      },
    });
  }
}

function addTo(totals: Map<string, Waiting>, waiting: readonly Waiting[]): void {
  for (const { to, messages, dueAt } of waiting) {
    const sum = totals.get(to);
    totals.set(to, { to, messages: messages + (sum?.messages ?? 0), dueAt: Math.min(dueAt, sum?.dueAt ?? dueAt) });
  }
}
