/**
 * Writes log lines to a file descriptor synchronously, so that none are lost on exit. If the disk is full or the reader
 * is slow or gone, lines are buffered up to a limit or dropped and counted. Logging never stops the node.
 */
import cluster from 'node:cluster';
import { constants, fstatSync, openSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';

/** Maximum bytes buffered for a slow reader. Audit lines and other lines each have this limit, so neither displaces the other. */
const MAX_BUFFERED_BYTES = 1024 * 1024;
/** Interval between write retries while the reader is slow. */
const RETRY_MS = 50;
/** How long process exit waits for the buffer to drain. */
const EXIT_TIMEOUT_MS = 500;

const NEWLINE = Buffer.from('\n');

/** The environment variable with the descriptor for a worker's log. The prefix `LUMESH_` would make it a setting. */
export const LOG_DESCRIPTOR = 'INTERNAL_LUMESH_LOG_FD';

/**
 * Returns the descriptor for standard output. Node.js writes to a terminal in blocking mode, so a paused (Ctrl-S) or
 * detached terminal would block the node, and any process that shares a pipe can switch it to that mode. On Linux both are
 * reopened in non-blocking mode, which is independent of other programs. A socket cannot be reopened.
 */
function openOutput(): number {
  const fd = Number(process.env[LOG_DESCRIPTOR] ?? 1);
  if (!isatty(fd) && !fstatSync(fd).isFIFO()) return fd;
  try {
    return openSync(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    return fd;
  }
}

let standardOutput: number | undefined;

/** In cluster mode, PM2 collects an application's log by replacing `process.stdout.write`. It does not read the descriptor. */
export const IS_PM2_WORKER = cluster.isWorker && process.env.exec_mode === 'cluster_mode';

function writeOut(bytes: Uint8Array): number {
  if (IS_PM2_WORKER) {
    process.stdout.write(Buffer.from(bytes).toString());
    return bytes.length;
  }
  standardOutput ??= openOutput();
  return writeSync(standardOutput, bytes);
}

/** Writes bytes and returns the number written. Throws the system error on failure. */
export type Write = (bytes: Uint8Array) => number;

export interface OutputEvents {
  /** Called when lines are dropped. `why` is an error code such as ENOSPC. `auditLines` is a part of `lines`. */
  dropped(lines: number, why: string, auditLines: number): void;
  /** Called when writing succeeds again, with the total number of lines dropped. */
  recovered(lines: number, why: string): void;
}

export type LineKind = 'audit' | 'other';

interface BufferedLine {
  bytes: Uint8Array;
  readonly kind: LineKind;
}

/** Destinations with buffered lines to flush on exit. */
const unflushed = new Set<LogDestination>();
process.on('exit', () => {
  for (const output of unflushed) output.finish();
});

export class LogDestination {
  private buffered: BufferedLine[] = [];
  private bytes: Record<LineKind, number> = { audit: 0, other: 0 };
  /** True if the first buffer is the remainder of a partially written line. */
  private midLine = false;
  private lost = 0;
  private lastError = '';
  private timer: NodeJS.Timeout | null = null;

  constructor(
    private readonly events: OutputEvents,
    private readonly writeBytes: Write = writeOut,
  ) {}

  /** Writes one line, which must include its line break. Never throws. */
  write(line: string, kind: LineKind = 'other'): void {
    const bytes = Buffer.from(line);
    if (this.bytes[kind] + bytes.length > MAX_BUFFERED_BYTES) return this.drop([{ bytes, kind }], 'EAGAIN');
    this.buffered.push({ bytes, kind });
    this.bytes[kind] += bytes.length;
    if (this.timer === null) this.flush();
  }

  /** Blocks for a limited time while it tries to flush the buffer. */
  finish(): void {
    const until = performance.now() + EXIT_TIMEOUT_MS;
    const sleepCell = new Int32Array(new SharedArrayBuffer(4));
    while (!this.writeAll() && performance.now() < until) Atomics.wait(sleepCell, 0, 0, 10);
  }

  private flush(): void {
    const lost = this.lost;
    if (!this.writeAll()) {
      unflushed.add(this);
      this.timer = setTimeout(() => {
        this.timer = null;
        this.flush();
      }, RETRY_MS).unref();
      return;
    }
    unflushed.delete(this);
    if (lost === 0 || this.lost !== lost) return;
    this.lost = 0;
    this.events.recovered(lost, this.lastError);
  }

  /** Returns false if some data remains buffered. */
  private writeAll(): boolean {
    try {
      for (let first = this.buffered[0]; first !== undefined; first = this.buffered[0]) {
        const written = this.writeBytes(first.bytes);
        this.bytes[first.kind] -= written;
        this.midLine = written < first.bytes.length;
        if (this.midLine) first.bytes = first.bytes.subarray(written);
        else this.buffered.shift();
      }
      return true;
    } catch (error) {
      const { code = 'unknown' } = error as NodeJS.ErrnoException;
      if (code === 'EAGAIN') return false;
      const lines = this.buffered.filter(({ bytes }) => bytes !== NEWLINE);
      // Terminate a partially written line, so that the next line does not continue it.
      this.buffered = this.midLine ? [{ bytes: NEWLINE, kind: 'other' }] : [];
      this.bytes = { audit: 0, other: this.midLine ? 1 : 0 };
      this.drop(lines, code);
      return true;
    }
  }

  private drop(lines: readonly BufferedLine[], why: string): void {
    this.lost += lines.length;
    this.lastError = why;
    this.events.dropped(lines.length, why, lines.filter(({ kind }) => kind === 'audit').length);
  }
}
