/** Tracks one of the `--workers` slots: its current process, last reported state and last exit status. */
import type { ChildProcess } from 'node:child_process';
import type { Addresses } from '../../node/running-node.js';
import type { SiblingState } from '../../node/workers/worker-group.js';
import { Backoff } from './backoff.js';
import type { SupervisorMessage } from './ipc-messages.js';

/** `waiting` starts as soon as possible, `resting` is in its restart delay, and `ended` is never restarted. */
export type SlotState = 'waiting' | 'starting' | 'ready' | 'resting' | 'ended';

/** Numbers of checks without a heartbeat after which a worker counts as not ready (SILENT) and as hung (STUCK). */
const SILENT = 10;
const STUCK = 60;

export class WorkerSlot {
  state: SlotState = 'waiting';
  child: ChildProcess | null = null;
  /** Identifies the current process. */
  key = '';
  /** Addresses of the last process that became ready, or null if none has. */
  addresses: Addresses | null = null;
  readonly backoff = new Backoff();
  /** The restart timer. */
  timer: NodeJS.Timeout | undefined;
  private starts = 0;
  /** The last state that the process reported, or null until it accepts API connections. */
  reportedState: SiblingState | null = null;
  /**
   * Checks since the last heartbeat. A clock would keep running while the whole machine is suspended, making every
   * worker look hung.
   */
  private missedChecks = 0;
  /** True while the process loads its store. That has no time limit, because a restart would only repeat the work. */
  isLoading = false;
  private exitStatus = '';
  private lastSent = '';

  /** `index` starts at 1. */
  constructor(
    readonly index: number,
    private readonly name: string,
  ) {}

  get nodeId(): string {
    return this.addresses?.id ?? this.name;
  }

  started(child: ChildProcess): void {
    this.child = child;
    this.missedChecks = 0;
    this.key = `${this.index}.${++this.starts}`;
    this.state = 'starting';
    this.reportedState = null;
    this.isLoading = false;
    this.lastSent = '';
  }

  onState(state: SiblingState): void {
    this.missedChecks = 0;
    this.reportedState = state;
  }

  /** Counts a heartbeat check. Called once a second. A shutdown does not wait for a store to load. */
  countCheck(isLeaving = false): void {
    if (isLeaving || !this.isLoading) this.missedChecks++;
  }

  get isSilent(): boolean {
    return this.missedChecks > SILENT;
  }

  get isStuck(): boolean {
    return this.missedChecks > STUCK;
  }

  /** Records an exit. `status` is a signal name or a string such as "code 1". */
  ended(status: string): void {
    this.child = null;
    this.reportedState = null;
    this.exitStatus = status;
  }

  /** Returns the reasons why this worker keeps the machine from being ready. */
  problems(): string[] {
    const { nodeId } = this;
    if (this.state === 'resting') return [`${nodeId} exited with ${this.exitStatus} and will be restarted`];
    if (this.state === 'starting' && this.isLoading) return [`${nodeId} is loading its store`];
    if (this.state === 'ready' && this.isSilent) return [`${nodeId} is not responding`];
    const reasons = this.reportedState?.reasons ?? [];
    if (this.state !== 'ready' && reasons.length === 0) return [`${nodeId} is starting`];
    return reasons.map((reason) => `${nodeId}: ${reason}`);
  }

  /** Sends a message unless it is the same as the previous one. */
  sendIfChanged(message: SupervisorMessage): void {
    const text = JSON.stringify(message);
    if (text === this.lastSent) return;
    this.lastSent = text;
    this.send(message);
  }

  /** Sends a message, or drops it if the process has exited. */
  send(message: SupervisorMessage): void {
    if (this.child?.connected) this.child.send(message, () => undefined);
  }
}
