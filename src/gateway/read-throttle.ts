/**
 * Stops and restarts reading from WebSocket clients, so that a flood waits at the client and in the kernel, and not here.
 *
 * uWebSockets.js offers `pause` and `resume` for HTTP bodies only. But both work on the socket below, which is the same for a
 * response and a WebSocket. Called with the WebSocket in the place of the response, they stop and restart it, in both releases.
 * Three things follow from how they are made (AsyncSocket.h, `throttle_helper`):
 * - What to restart with is remembered per thread and kind of socket, apart for sockets with and without something to send. So
 *   one of each must have been stopped before any is restarted (`prime`).
 * - A send that the kernel does not take restarts reading by itself.
 * - `resume` sets the timer of an HTTP request, ten seconds. With sendPingsAutomatically it ends in a ping first, which a
 *   client answers.
 *
 * One turn brings all that the kernel has of a client (tcp_rmem; 26 MB were seen), also when it is stopped meanwhile. That can be tens
 * of thousands of tiny messages, each of which costs microseconds just to be handed over, and all sockets that have something are
 * read in one turn. So as soon as a turn has brought too much that nobody takes, the other sockets wait for the next turn. Sockets
 * that were stopped are read again one after the other, each when the other clients have had their time.
 */
import type { HttpResponse, WebSocket } from 'uWebSockets.js';
import type { Clock } from '../core/ports.js';
import type { WriteBatcher } from './write-batcher.js';

/** Messages held in one turn from which on no other client is read in it: some milliseconds' worth. */
const ENOUGH_PER_TURN = 2000;
/** After a read of so many messages the others have twelve times as long as it took (2 us a message), or twice as many messages. */
const REST_MS = 0.024;
const REST_MESSAGES = 2;
/** Others count as busy until so long after the last message that was taken as it came. */
const BUSY_MS = 100;
/** How often it is looked whether BUSY_MS is over. */
const LOOK_MS = 1;
/** Beyond so many connections stopping all of them costs more than it saves. */
const MOST_STOPPED = 5000;

type Native = WebSocket<unknown>;

/** A client as this file sees it. */
export interface Source {
  /** Null when it is gone. */
  readonly native: Native | null;
  /** What reads and stops its kind of socket. */
  readonly valve: SocketPauser;
  /** Reading is stopped. */
  stopped: boolean;
  /** Messages that came at once when it was read last. */
  burst: number;
  /** It was stopped before, so that its next read is no surprise. */
  known: boolean;
  /** A message of it was taken as it came: it is no flooder so far. */
  proven: boolean;
}

/** The library's two functions for one kind of socket (with TLS or without). */
export class SocketPauser {
  private readonly primed = [false, false];
  private readonly pause: (this: Native) => unknown;
  private readonly resume: (this: Native) => unknown;

  /** `response`: of any request on such a socket. */
  constructor(response: HttpResponse) {
    this.pause = response.pause as unknown as (this: Native) => unknown;
    this.resume = response.resume as unknown as (this: Native) => unknown;
  }

  /** For a response that becomes a WebSocket at once: else the timer that this sets would end it in ten seconds. */
  prime(response: HttpResponse): void {
    if (this.primed[0]) return;
    response.pause();
    response.resume();
    this.primed[0] = true;
  }

  stop(socket: Native): void {
    this.primed[kindOf(socket)] = true;
    this.pause.call(socket);
  }

  /** Where the kind was never stopped, a failed send has restarted the socket already. */
  start(socket: Native): void {
    if (this.primed[kindOf(socket)]) this.resume.call(socket);
  }
}

/** Whether it has something to send. */
const kindOf = (socket: Native): 0 | 1 => (socket.getBufferedAmount() > 0 ? 1 : 0);

export class ReadThrottle {
  private heldInTurn = 0;
  /** Messages that were taken as they came since a stopped client was read again, and in this turn. */
  private taken = 0;
  private takenInTurn = 0;
  /** When the others have had their time, and the messages that stand for it. */
  private restUntil = 0;
  private restMessages = 0;
  private busyUntil = 0;
  /** Stopped for the rest of this turn only. */
  private others = new Set<Source>();
  /** Stopped like them, until the rest have had their time. */
  private unproven: Source[] = [];
  /** May be read again, in order. */
  private due: Source[] = [];
  private scheduled = false;

  constructor(
    private readonly clock: Clock,
    private readonly turn: WriteBatcher,
    private readonly sources: () => Iterable<Source>,
  ) {}

  /** A message was handed over as it came. */
  took(source: Source): void {
    this.takenInTurn++;
    source.proven = true;
  }

  /** A message of a client came that nobody takes now. */
  held(source: Source): void {
    if (source.known) return;
    this.heldInTurn++;
    if (this.heldInTurn === 1) this.schedule();
    if (this.heldInTurn === ENOUGH_PER_TURN) this.stopOthers();
  }

  /** Stops reading from a client until `restart`. */
  stop(source: Source): void {
    this.others.delete(source);
    this.close(source);
  }

  private close(source: Source): void {
    if (source.native === null) return;
    source.stopped = true;
    source.valve.stop(source.native);
  }

  /** Reads a stopped client again, soon. */
  restart(source: Source): void {
    source.known = source.burst >= ENOUGH_PER_TURN;
    this.due.push(source);
    this.schedule();
  }

  private stopOthers(): void {
    let most = MOST_STOPPED;
    for (const source of this.sources()) {
      if (source.stopped || source.native === null) continue;
      this.close(source);
      this.others.add(source);
      if (--most === 0) return;
    }
  }

  private schedule(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    this.turn.atEnd(this.run);
  }

  private readonly run = (): void => {
    this.scheduled = false;
    const held = this.heldInTurn;
    this.heldInTurn = 0;
    if (this.takenInTurn > 0) this.busyUntil = this.clock.now() + BUSY_MS;
    const busy = this.clock.now() < this.busyUntil;
    this.taken += this.takenInTurn;
    this.takenInTurn = 0;
    const { others } = this;
    this.others = new Set();
    for (const source of others) {
      if (source.proven) this.start(source);
      // Who has not said anything yet may be the next.
      else this.unproven.push(source);
    }
    if (others.size > 0) this.rest(held);
    this.startDue(busy);
  };

  /** The others have their time after a read of so many messages. */
  private rest(messages: number): void {
    this.taken = 0;
    this.restMessages = messages * REST_MESSAGES;
    this.restUntil = this.clock.now() + messages * REST_MS;
  }

  private startDue(busy: boolean): void {
    const { due, unproven } = this;
    if (!busy || this.taken >= this.restMessages || this.clock.now() >= this.restUntil) {
      this.unproven = [];
      for (const source of unproven) this.start(source);
      let expected = 0;
      let next = 0;
      while (next < due.length && (expected === 0 || expected + due[next].burst <= ENOUGH_PER_TURN)) {
        expected += due[next].burst;
        this.start(due[next++]);
      }
      due.splice(0, next);
      this.rest(expected);
    }
    if ((due.length === 0 && this.unproven.length === 0) || this.scheduled) return;
    this.scheduled = true;
    this.clock.after(LOOK_MS, this.run);
  }

  /** Reads it again at once. */
  start(source: Source): void {
    source.stopped = false;
    source.burst = 0;
    if (source.native !== null) source.valve.start(source.native);
  }
}
