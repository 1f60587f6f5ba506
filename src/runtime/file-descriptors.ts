/**
 * File descriptors: one per connection, so a node that takes many may run out of them. Then nobody gets in, health included, and
 * whoever asks for it would end a node that serves thousands. So some are kept aside, and given back when there are no others:
 * for health, if the clients' ports are closed meanwhile. Whether there are any left is found out by opening one, now and then.
 */
import { closeSync, openSync, readFileSync } from 'node:fs';
import { setSharedInterval } from './timers.js';

/** Enough for some probes and scrapes at once, and for what the node opens itself. */
const RESERVE = 16;
const LOOK_MS = 250;

/** How many files this process may have open; null where the system does not say (it has no /proc). */
export function descriptorLimit(): number | null {
  try {
    const soft = /^Max open files\s+([0-9]+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1];
    return soft === undefined ? null : Number(soft);
  } catch {
    return null;
  }
}

export interface DescriptorEvents {
  /** There are none left but the reserve, which is free now. Called once per burst. */
  ranOut(): void;
  /** There are some again, and the reserve is full. */
  recovered(): void;
}

/** Opens and closes files; throws as openSync does. */
export interface Files {
  open(): number;
  close(fd: number): void;
}
const NULL_DEVICE: Files = { open: () => openSync('/dev/null', 'r'), close: closeSync };

export class DescriptorWatch {
  private reserve: number[] = [];
  private out = false;
  private readonly rest: () => void;

  constructor(
    private readonly events: DescriptorEvents,
    private readonly files: Files = NULL_DEVICE,
  ) {
    this.reserve = this.take(RESERVE);
    this.rest = setSharedInterval(LOOK_MS, () => this.look());
  }

  look(): void {
    // Twice the reserve is needed to end a burst, so that it is not the very next connection that begins another one.
    const wanted = this.out ? 2 * RESERVE : 1;
    const taken = this.take(wanted);
    const enough = taken.length === wanted;
    if (this.out && enough) this.reserve = taken.splice(0, RESERVE);
    this.giveBack(taken);
    if (enough === !this.out) return;
    this.out = !enough;
    if (enough) return this.events.recovered();
    this.giveBack(this.reserve.splice(0));
    this.events.ranOut();
  }

  stop(): void {
    this.rest();
    this.giveBack(this.reserve.splice(0));
  }

  /** As many as there are, up to a number. */
  private take(count: number): number[] {
    const taken: number[] = [];
    try {
      while (taken.length < count) taken.push(this.files.open());
    } catch (error) {
      if (!/^E[MN]FILE$/.test((error as NodeJS.ErrnoException).code ?? '')) throw error;
    }
    return taken;
  }

  private giveBack(fds: readonly number[]): void {
    for (const fd of fds) this.files.close(fd);
  }
}
