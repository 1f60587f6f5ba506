/**
 * What is written to clients: collected within an event-loop turn, written at its end in one piece for each, and bounded. Clients of
 * one channel mostly get the same, so that is joined once for all of them.
 */
import type { SharedBudget } from '../../flow-control/outbound-budget.js';
import type { Protocol } from './resp/encoder.js';
import { type Sink, SocketWriter } from './socket-writer.js';

/** Pieces that wait for the end of a turn: `piece` behind those of the row `before`. */
interface Row {
  readonly before: number;
  readonly piece: Uint8Array;
  /** Of all its pieces. */
  readonly bytes: number;
  /** The row that was made of this one last: whoever adds the same pieces in the same order has the same row. */
  longer: number;
  joined: Uint8Array | null;
}

const NOTHING = new Uint8Array(0);
/** What every output begins with. */
const EMPTY: Row = { before: 0, piece: NOTHING, bytes: 0, longer: 0, joined: null };

/**
 * The outputs of all clients of a door. Those that were written to in this turn have a row each, by its number: to note a number
 * costs a third of what a reference does, which the collector has to hear of.
 */
export class OutputBatcher {
  private rows: Row[] = [{ ...EMPTY }];
  private written: OutputBuffer[] = [];

  constructor(readonly budget: Pick<SharedBudget, 'gave'>) {}

  /** Writes to it at the end of this turn. */
  add(output: OutputBuffer): void {
    if (this.written.push(output) === 1) setImmediate(this.flush);
  }

  /** The row with one more piece. */
  and(row: number, piece: Uint8Array): number {
    const { rows } = this;
    const { longer, bytes } = rows[row];
    if (longer !== 0 && rows[longer].piece === piece) return longer;
    rows[row].longer = rows.length;
    return rows.push({ before: row, piece, bytes: bytes + piece.length, longer: 0, joined: null }) - 1;
  }

  bytesOf(row: number): number {
    return this.rows[row].bytes;
  }

  all(row: number): Uint8Array {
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
    const { written } = this;
    this.written = [];
    for (const output of written) output.flush();
    if (this.written.length === 0) this.rows = [{ ...EMPTY }];
  };
}

export class OutputBuffer extends SocketWriter {
  protocol: Protocol = 2;
  /** What waits for the end of this turn; 0: nothing. */
  private row = 0;
  /** Bytes that it may have. */
  private room = 0;
  private isClosed = false;

  /** `over` is called once, when more than `bound` bytes wait. */
  constructor(
    private readonly outputs: OutputBatcher,
    sink: Sink,
    private readonly bound: number,
    private readonly over: () => void,
  ) {
    super(sink);
  }

  /** False when it was not taken: the client is gone, or too slow, which ends it. `piece` must stay as it is. */
  write(piece: Uint8Array): boolean {
    if (this.row === 0 && !this.begin()) return false;
    const row = this.outputs.and(this.row, piece);
    // One that is larger than the whole bound still goes to a client that has nothing waiting.
    const isAlone = this.row === 0 && this.room === this.bound;
    if (!isAlone && this.outputs.bytesOf(row) > this.room) {
      this.close();
      this.over();
      return false;
    }
    this.row = row;
    return true;
  }

  /** The first piece of a turn is there. */
  private begin(): boolean {
    if (this.isClosed) return false;
    this.room = this.bound - this.waiting;
    this.outputs.add(this);
    return true;
  }

  flush(): void {
    const { row } = this;
    if (row === 0) return;
    this.row = 0;
    const bytes = this.outputs.all(row);
    this.writeNow(bytes);
    if (this.waiting > 0) this.outputs.budget.gave(bytes.length);
  }

  /** Nothing more is taken; what waits is forgotten. */
  close(): void {
    this.isClosed = true;
    this.row = 0;
  }
}
