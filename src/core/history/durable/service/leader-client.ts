/**
 * Sends an application's requests to the leader of their channel, and repeats them with backoff until it responds, they
 * time out or they are cancelled. The leader may therefore receive a request more than once, and the application must make
 * that harmless.
 */

import type { PeerRequest } from '../../../peers/request.js';
import type { Cancel, Clock } from '../../../ports.js';
import { backoffTicks } from '../../../util/backoff.js';
import { Fifo } from '../../../util/fifo.js';
import { timeoutAfterIo } from '../../../util/timeout.js';

const RETRY_MS = 25;
const TIMEOUT_CHECK_MS = 250;
/** The number of large reads in flight to one leader. */
const READS_PER_LEADER = 16;

export interface Call<Request, Response> {
  readonly channel: string;
  readonly timeoutMs: number;
  /** True if the response can be a large page, so that the call must wait for its turn. */
  readonly isLargeRead?: boolean;
  /** Returns the request for an attempt. The first attempt is 0. */
  requestFor(attempt: number): Request;
  /** Runs before each attempt. A response that it returns ends the call. */
  refusal?(): Response | null;
  /** Returns the response of a call that no leader has answered. The request may still take effect. */
  failure(why: 'timeout' | 'stopped'): Response;
  done(response: Response): void;
}

interface OpenCall<Request, Response> {
  readonly call: Call<Request, Response>;
  readonly number: number;
  readonly deadline: number;
  /** The open calls with the same timeout, in the order of their deadlines. */
  readonly group: Set<OpenCall<Request, Response>>;
  attempts: number;
  /** The number of retry ticks until the next attempt. */
  ticksLeft: number;
}

export class LeaderClient<Request, Response> {
  /** The number of calls without a result. The application limits it. */
  size = 0;
  private readonly byTimeout = new Map<number, Set<OpenCall<Request, Response>>>();
  private retries: OpenCall<Request, Response>[] = [];
  private readonly reads = new Map<string, { active: number; readonly queue: Fifo<OpenCall<Request, Response>> }>();
  private lastNumber = 0;
  private isCheckingTimeouts = false;
  private isStopped = false;

  constructor(
    private readonly clock: Clock,
    private readonly request: Pick<PeerRequest<Request, Response | null>, 'send'>,
    private readonly leaderOf: (channel: string) => string | undefined,
  ) {}

  /**
   * Calls `done` once, possibly before it returns, unless the call is cancelled first. A cancelled call is not repeated, but an
   * attempt that was already sent may still take effect.
   */
  send(call: Call<Request, Response>): Cancel {
    if (this.isStopped) {
      call.done(call.failure('stopped'));
      return () => {};
    }
    const group = this.byTimeout.get(call.timeoutMs) ?? new Set();
    const open = {
      call,
      number: ++this.lastNumber,
      deadline: this.clock.now() + call.timeoutMs,
      group,
      attempts: 0,
      ticksLeft: 0,
    };
    this.byTimeout.set(call.timeoutMs, group.add(open));
    this.size++;
    if (!this.isCheckingTimeouts) this.checkTimeouts();
    this.attempt(open);
    return () => void this.close(open);
  }

  private attempt(open: OpenCall<Request, Response>): void {
    const { call, group } = open;
    if (!group.has(open)) return;
    const refusal = call.refusal?.() ?? null;
    if (refusal !== null) return this.end(open, refusal);
    const leaderId = this.leaderOf(call.channel);
    if (leaderId === undefined) return this.retry(open, 1);
    if (call.isLargeRead && !this.beginRead(leaderId, open)) return;
    this.request.send(leaderId, call.requestFor(open.attempts++), (response) => {
      if (call.isLargeRead) this.endRead(leaderId);
      if (response === null) this.retry(open, backoffTicks(open.attempts));
      else this.end(open, response);
    });
  }

  /** Returns false if the call has to wait for its turn. */
  private beginRead(leaderId: string, open: OpenCall<Request, Response>): boolean {
    const reads = this.reads.get(leaderId) ?? { active: 0, queue: new Fifo<OpenCall<Request, Response>>() };
    this.reads.set(leaderId, reads);
    const hasRoom = reads.active < READS_PER_LEADER;
    if (hasRoom) reads.active++;
    else reads.queue.push(open);
    return hasRoom;
  }

  private endRead(leaderId: string): void {
    const reads = this.reads.get(leaderId)!;
    reads.active--;
    if (reads.queue.length === 0) return;
    this.clock.defer(() => {
      while (reads.active < READS_PER_LEADER && reads.queue.length > 0) this.attempt(reads.queue.shift()!);
    });
  }

  private retry(open: OpenCall<Request, Response>, ticks: number): void {
    open.ticksLeft = ticks;
    if (this.retries.push(open) === 1) this.clock.after(RETRY_MS, () => this.repeatDueCalls());
  }

  /** The calls of a channel are repeated together and in the order in which they began, which a pipelining writer relies on. */
  private repeatDueCalls(): void {
    const retries = this.retries.filter((open) => open.group.has(open)).sort((a, b) => a.number - b.number);
    this.retries = [];
    const isDue = new Map<string, boolean>();
    for (const open of retries) {
      const { channel } = open.call;
      if (!isDue.has(channel)) isDue.set(channel, open.ticksLeft <= 1);
      if (isDue.get(channel)) this.attempt(open);
      else this.retry(open, open.ticksLeft - 1);
    }
  }

  /** Returns false if the call has already ended. */
  private close(open: OpenCall<Request, Response>): boolean {
    const wasOpen = open.group.delete(open);
    if (wasOpen) this.size--;
    return wasOpen;
  }

  private end(open: OpenCall<Request, Response>, response: Response): void {
    if (this.close(open)) open.call.done(response);
  }

  private checkTimeouts(): void {
    this.isCheckingTimeouts = true;
    timeoutAfterIo(this.clock, TIMEOUT_CHECK_MS, () => {
      const now = this.clock.now();
      for (const group of this.byTimeout.values())
        for (const open of group) {
          if (open.deadline > now) break;
          this.end(open, open.call.failure('timeout'));
        }
      this.isCheckingTimeouts = false;
      if (this.size > 0) this.checkTimeouts();
    });
  }

  stop(): void {
    this.isStopped = true;
    for (const group of this.byTimeout.values()) for (const open of group) this.end(open, open.call.failure('stopped'));
  }
}
