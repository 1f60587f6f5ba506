/**
 * Client output, limited in size and written at most once per event-loop iteration. Subscribers of one channel usually receive
 * the same bytes, which are concatenated once for all of them.
 */

import type { Socket } from 'node:net';
import { ClientOutput, type SendLimit } from '../../flow-control/client-output.js';
import type { SharedBudget } from '../../flow-control/outbound-budget.js';
import { abortSocket } from '../../net/abort-socket.js';
import { retainedBytes } from '../../runtime/retained.js';
import type { Protocol } from './resp/encoder.js';

/** A sequence of pending pieces: those of the row `before`, followed by `piece`. */
interface Row {
  readonly before: number;
  readonly piece: Uint8Array;
  /** The total size of all pieces. */
  readonly bytes: number;
  /** The most recent extension of this row. Clients that append the same pieces in the same order share a row. */
  extension: number;
  joined: Uint8Array | null;
}

/** Limits on the output that waits for a pipelining client's next time slice. */
const MAX_DELAY_MS = 10;
const MAX_DELAYED_BYTES = 64 * 1024;

const NOTHING = new Uint8Array(0);
/** The initial row of every output. */
const EMPTY: Row = { before: 0, piece: NOTHING, bytes: 0, extension: 0, joined: null };

/**
 * Batches the output of all clients of a listener. Each client refers to its row by index, because storing an integer
 * avoids the garbage collector's write barrier.
 */
export class OutputBatcher {
  private rows: Row[] = [{ ...EMPTY }];
  private written: OutputBuffer[] = [];
  /** The total size of the distinct pieces in `rows`, which no client's pending output exceeds. */
  private pieceBytes = 0;
  private isMoreExpected = false;
  private lastFlushMs = 0;
  /** The time after which the pending output is written even if more is expected. */
  private flushBy = 0;

  constructor(
    readonly budget: Pick<SharedBudget, 'recordWrite'>,
    private readonly now = (): number => performance.now(),
  ) {}

  /** Schedules a flush of `output` at the end of this event-loop iteration. */
  add(output: OutputBuffer): void {
    if (this.written.push(output) > 1) return;
    this.flushBy = this.now() + Math.min(this.lastFlushMs, MAX_DELAY_MS);
    setImmediate(this.flush);
  }

  /**
   * Reports that a client has requests that will run in the next time slice. Writing to hundreds of subscribers takes
   * longer than a slice, so the flush then waits for further slices, but no longer than the previous flush took.
   */
  expectMore(): void {
    if (this.written.length > 0) this.isMoreExpected = true;
  }

  /** Returns the row that extends `row` with `piece`. */
  append(row: number, piece: Uint8Array): number {
    const { rows } = this;
    const { extension, bytes } = rows[row];
    if (extension !== 0 && rows[extension].piece === piece) return extension;
    rows[row].extension = rows.length;
    this.pieceBytes += piece.length;
    return rows.push({ before: row, piece, bytes: bytes + piece.length, extension: 0, joined: null }) - 1;
  }

  bytesOf(row: number): Uint8Array {
    const { before, joined, piece } = this.rows[row];
    if (before === 0) return piece;
    return joined ?? this.join(row);
  }

  private join(row: number): Uint8Array {
    const { rows } = this;
    const last = rows[row];
    const all = Buffer.allocUnsafe(last.bytes);
    for (let at = row; at !== 0; at = rows[at].before) all.set(rows[at].piece, rows[rows[at].before].bytes);
    last.joined = all;
    return all;
  }

  private readonly flush = (): void => {
    const start = this.now();
    const wait = this.isMoreExpected && start < this.flushBy && this.pieceBytes < MAX_DELAYED_BYTES;
    this.isMoreExpected = false;
    if (wait) return void setImmediate(this.flush);
    const { written } = this;
    this.written = [];
    for (const output of written) output.flush();
    this.lastFlushMs = this.now() - start;
    if (this.written.length > 0) return;
    this.rows = [{ ...EMPTY }];
    this.pieceBytes = 0;
  };
}

/** The output of one Redis client. */
export class OutputBuffer extends ClientOutput {
  protocol: Protocol = 2;
  /** The row that will be written at the end of this tick, or 0 if there is none. */
  private row = 0;
  /** The row's size plus the socket's buffer size when the row began. Recomputing it for every message would slow down fan-out. */
  private bytesWithRow = 0;
  private isClosed = false;

  constructor(
    private readonly outputs: OutputBatcher,
    private readonly socket: Socket,
    limit: SendLimit,
    private readonly client: { reportDrop(reason: string): void; close(): void },
  ) {
    super(limit);
  }

  get bufferedBytes(): number {
    return this.row === 0 ? this.socket.writableLength : this.bytesWithRow;
  }

  override get socketBufferedBytes(): number {
    return this.socket.destroyed ? 0 : this.socket.writableLength;
  }

  /** Returns false if the client is closed or too slow. The caller must not modify `piece` afterwards. */
  write(piece: Uint8Array): boolean {
    if (this.isClosed || this.admit(piece.length) !== 'sent') return false;
    if (this.row === 0) {
      this.bytesWithRow = this.socket.writableLength;
      this.outputs.add(this);
    }
    this.bytesWithRow += piece.length;
    this.row = this.outputs.append(this.row, piece);
    return true;
  }

  flush(): void {
    const { row, socket } = this;
    if (row === 0) return;
    this.row = 0;
    const bytes = this.outputs.bytesOf(row);
    socket.write(socket.writableLength > 0 ? retainedBytes(bytes) : bytes);
    if (socket.writableLength > 0) this.outputs.budget.recordWrite(bytes.length);
  }

  protected override flushEarly(): void {
    if (this.socket.writableLength === 0) this.flush();
  }

  /** Discards the output of this tick and accepts no more. */
  close(): void {
    this.isClosed = true;
    this.row = 0;
  }

  recordDrop(reason: string): void {
    this.client.reportDrop(reason);
  }

  protected disconnectSlow(): void {
    this.close();
    setImmediate(() => {
      abortSocket(this.socket);
      this.client.close();
    });
  }

  /** The subscriptions end later, when the socket reports its close. */
  protected abort(): void {
    this.close();
    abortSocket(this.socket);
  }
}
