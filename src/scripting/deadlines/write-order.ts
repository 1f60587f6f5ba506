/**
 * Serves copies of the deadlines.lua of release 0.11.0. The current module uses change-queue.ts instead.
 *
 * Keeps a script's changes of one deadline in the order of their calls. Each change reads the key before it writes, so
 * concurrent changes could otherwise overtake each other, or conflict until they fail. The changes that use
 * `mix.map.update` share a turn, because that function orders and batches them itself.
 */
import { Fifo } from '../../core/util/fifo.js';

interface Turn {
  readonly isShared: boolean;
  /** The number of changes that have not ended. */
  members: number;
  /** The changes that wait for this turn, or null once it has begun. */
  waiting: (() => void)[] | null;
}

interface Line {
  last: Turn;
  readonly later: Fifo<Turn>;
}

export class WriteOrder {
  private readonly lines = new Map<string, Line>();

  /** Calls `begin` once the earlier changes of `key` allow it. Call the returned function once, when the change has ended. */
  enter(key: string, isShared: boolean, begin: () => void): () => void {
    const line = this.lines.get(key) ?? { last: { isShared, members: 0, waiting: null }, later: new Fifo<Turn>() };
    this.lines.set(key, line);
    if (line.last.members > 0 && !(isShared && line.last.isShared)) {
      line.last = { isShared, members: 0, waiting: [] };
      line.later.push(line.last);
    }
    const turn = line.last;
    turn.members++;
    if (turn.waiting === null) begin();
    else turn.waiting.push(begin);
    return () => {
      turn.members--;
      if (turn.members === 0) this.beginNext(key, line);
    };
  }

  private beginNext(key: string, line: Line): void {
    const next = line.later.shift();
    if (next === undefined) return void this.lines.delete(key);
    const waiting = next.waiting!;
    next.waiting = null;
    for (const begin of waiting) begin();
  }
}
