/**
 * Where log lines go: a file descriptor, written synchronously so that none is lost at an exit. It may be a full disk, a reader that
 * has gone or one that does not read: then lines wait in a small buffer or are dropped and counted, and the node goes on.
 */
import { constants, openSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';

/** What waits for a reader that is slow; beyond it lines are dropped. */
const MAX_WAITING_BYTES = 1024 * 1024;
/** How often a reader that is slow is tried again when no further line comes. */
const AGAIN_MS = 50;
/** How long the end of the process waits for it. */
const LAST_MS = 500;

const NEWLINE = Buffer.from('\n');

/**
 * Standard output. Node.js lets writes to a terminal wait for it, and one that is stopped (Ctrl-S) or shown to nobody would stop the
 * node. So a terminal is opened once more, which Linux allows: what is set for that descriptor holds for no other program there.
 */
function openOutput(): number {
  if (!isatty(1)) return 1;
  try {
    return openSync('/proc/self/fd/1', constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    return 1;
  }
}

let standardOutput: number | undefined;

function writeOut(bytes: Uint8Array): number {
  standardOutput ??= openOutput();
  return writeSync(standardOutput, bytes);
}

/** Writes bytes and returns how many were taken; throws what the operating system says. */
export type Write = (bytes: Uint8Array) => number;

export interface OutputEvents {
  /** So many lines were dropped just now, because of this (a code such as ENOSPC). */
  dropped(lines: number, why: string): void;
  /** Lines are taken again after so many were dropped. */
  recovered(lines: number, why: string): void;
}

/** Those that have something left for the end of the process. */
const unfinished = new Set<LogDestination>();
process.on('exit', () => {
  for (const output of unfinished) output.finish();
});

export class LogDestination {
  private waiting: Uint8Array[] = [];
  private bytes = 0;
  /** The first that waits is the rest of a line. */
  private midLine = false;
  private lost = 0;
  private why = '';
  private timer: NodeJS.Timeout | null = null;

  constructor(
    private readonly events: OutputEvents,
    private readonly take: Write = writeOut,
  ) {}

  /** One line, with its line break. Never throws. */
  write(line: string): void {
    const bytes = Buffer.from(line);
    if (this.bytes + bytes.length > MAX_WAITING_BYTES) return this.drop(1, 'EAGAIN');
    this.waiting.push(bytes);
    this.bytes += bytes.length;
    if (this.timer === null) this.flush();
  }

  /** Tries for a short time to get rid of what waits, without giving up the thread. */
  finish(): void {
    const until = performance.now() + LAST_MS;
    const still = new Int32Array(new SharedArrayBuffer(4));
    while (!this.writeAll() && performance.now() < until) Atomics.wait(still, 0, 0, 10);
  }

  private flush(): void {
    const lost = this.lost;
    if (!this.writeAll()) {
      unfinished.add(this);
      this.timer = setTimeout(() => {
        this.timer = null;
        this.flush();
      }, AGAIN_MS).unref();
      return;
    }
    unfinished.delete(this);
    if (lost === 0 || this.lost !== lost) return;
    this.lost = 0;
    this.events.recovered(lost, this.why);
  }

  /** False when some of it has to wait. */
  private writeAll(): boolean {
    try {
      for (let first = this.waiting[0]; first !== undefined; first = this.waiting[0]) {
        const taken = this.take(first);
        this.bytes -= taken;
        this.midLine = taken < first.length;
        if (this.midLine) this.waiting[0] = first.subarray(taken);
        else this.waiting.shift();
      }
      return true;
    } catch (error) {
      const { code = 'unknown' } = error as NodeJS.ErrnoException;
      if (code === 'EAGAIN') return false;
      const lines = this.waiting.filter((bytes) => bytes !== NEWLINE).length;
      // What is written next must not continue a line that was cut.
      this.waiting = this.midLine ? [NEWLINE] : [];
      this.bytes = this.midLine ? 1 : 0;
      this.drop(lines, code);
      return true;
    }
  }

  private drop(lines: number, why: string): void {
    this.lost += lines;
    this.why = why;
    this.events.dropped(lines, why);
  }
}
