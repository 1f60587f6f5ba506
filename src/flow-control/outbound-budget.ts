/**
 * What waits for all clients of the node together. Each has a bound of its own, but a thousand slow ones within theirs can take more memory
 * than there is, and then the kernel ends the node with everybody on it. So before that the clients for whom most waits are cut off.
 *
 * Only what a socket does not take at once waits. So nothing need be looked at before so much was given to sockets that all of it,
 * if it still waited, would be over the bound.
 */
import type { Clock } from '../core/ports.js';

export interface BufferedConnection {
  /** Buffered bytes that closing this connection would free. */
  readonly socketBufferedBytes: number;
  /** Ends it without a farewell, and frees what waits for it. */
  cutOff(): void;
}

/** Down to this part of the bound, so that it is not looked at all the time. */
const LEFT = 0.75;
/** The part of it that clients may keep which are closed. */
const FAREWELL = 0.25;
/** A socket that was closed and does not take its last bytes keeps them for so long: uWebSockets.js gives up between 16 and 20 s. */
const FAREWELL_MS = 20_000;

/** The part of the budget that listeners outside the gateway use. */
export type SharedBudget = Pick<OutboundBudget, 'track' | 'gave'>;

export class OutboundBudget {
  /** Bytes that may still be given before it could be too much. */
  private room: number;
  /** Bytes for clients that are closed and have not read them yet. */
  private farewells = 0;
  private readonly sources: (() => Iterable<BufferedConnection>)[] = [];

  constructor(
    private readonly bound: number,
    private readonly clock: Clock,
  ) {
    this.room = bound;
  }

  /** Adds the connections of one listener to the budget. `connections` is called whenever the total is recomputed. */
  track(connections: () => Iterable<BufferedConnection>): void {
    this.sources.push(connections);
  }

  /** So much was given to sockets, some of which may not have taken it. */
  gave(bytes: number): void {
    this.room -= bytes;
    if (this.room < 0) this.look();
  }

  /** Whether a client that is closed may keep so much, to read it and hear why. */
  mayKeep(bytes: number): boolean {
    if (this.farewells + bytes > this.bound * FAREWELL) return false;
    this.farewells += bytes;
    this.clock.after(FAREWELL_MS, () => {
      this.farewells -= bytes;
    });
    return true;
  }

  private look(): void {
    const behind = this.sources
      .flatMap((source) => [...source()])
      .map((client) => ({ client, bytes: client.socketBufferedBytes }));
    let sum = behind.reduce((total, { bytes }) => total + bytes, this.farewells);
    if (sum > this.bound) {
      behind.sort((a, b) => b.bytes - a.bytes);
      for (const { client, bytes } of behind) {
        if (sum <= this.bound * LEFT || bytes === 0) break;
        client.cutOff();
        sum -= bytes;
      }
    }
    this.room = this.bound - sum;
  }
}
