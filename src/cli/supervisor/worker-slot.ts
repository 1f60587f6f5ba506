/** Tracks one of the `--workers` slots: its current process, last reported state and last exit status. */
import type { ChildProcess } from 'node:child_process';
import type { Addresses } from '../../node/running-node.js';
import type { SiblingState } from '../../node/workers/worker-group.js';
import { Backoff } from './backoff.js';
import type { SupervisorMessage } from './ipc-messages.js';

/** `waiting` starts as soon as possible, `resting` is in its restart delay, and `ended` is never restarted. */
export type PlaceState = 'waiting' | 'starting' | 'ready' | 'resting' | 'ended';

/** Numbers of checks without a heartbeat after which a worker counts as not ready (SILENT) and as hung (STUCK). */
const SILENT = 10;
const STUCK = 60;

export class WorkerSlot {
  state: PlaceState = 'waiting';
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
  said: SiblingState | null = null;
  /**
   * Checks since the last heartbeat. A clock would keep running while the whole machine is suspended, making every
   * worker look hung.
   */
  private looks = 0;
  private howItEnded = '';
  private lastTold = '';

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
    this.looks = 0;
    this.key = `${this.index}.${++this.starts}`;
    this.state = 'starting';
    this.said = null;
    this.lastTold = '';
  }

  heard(said: SiblingState): void {
    this.looks = 0;
    this.said = said;
  }

  /** Counts a heartbeat check. Called once a second. */
  looked(): void {
    this.looks++;
  }

  get isSilent(): boolean {
    return this.looks > SILENT;
  }

  get isStuck(): boolean {
    return this.looks > STUCK;
  }

  /** Records an exit. `how` is a signal name or a text such as "code 1". */
  ended(how: string): void {
    this.child = null;
    this.said = null;
    this.howItEnded = how;
  }

  /** Returns the reasons why this worker keeps the machine from being ready. */
  problems(): string[] {
    const { nodeId } = this;
    if (this.state === 'resting') return [`${nodeId} exited with ${this.howItEnded} and will be restarted`];
    if (this.state === 'ready' && this.isSilent) return [`${nodeId} is not responding`];
    const reasons = this.said?.reasons ?? [];
    if (this.state !== 'ready' && reasons.length === 0) return [`${nodeId} is starting`];
    return reasons.map((reason) => `${nodeId}: ${reason}`);
  }

  /** Sends a message unless it is the same as the previous one. */
  tellOnce(told: SupervisorMessage): void {
    const text = JSON.stringify(told);
    if (text === this.lastTold) return;
    this.lastTold = text;
    this.tell(told);
  }

  /** Sends a message, or drops it if the process has exited. */
  tell(told: SupervisorMessage): void {
    if (this.child?.connected) this.child.send(told, () => undefined);
  }
}
