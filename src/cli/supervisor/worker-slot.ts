/** One of the nodes that `--workers` asks for: the process that runs it now, what it said last, and how it ended before. */
import type { ChildProcess } from 'node:child_process';
import type { Addresses } from '../../node/running-node.js';
import type { SiblingState } from '../../node/workers/worker-group.js';
import { Backoff } from './backoff.js';
import type { SupervisorMessage } from './ipc-messages.js';

/** waiting: to be started as soon as it may; resting: after a death; ended: for good. */
export type PlaceState = 'waiting' | 'starting' | 'ready' | 'resting' | 'ended';

/** After so many looks without a sign of life a node counts as not ready; and after so many it is held to stand still for good. */
const SILENT = 10;
const STUCK = 60;

export class WorkerSlot {
  state: PlaceState = 'waiting';
  child: ChildProcess | null = null;
  /** Names the process that runs now. */
  key = '';
  /** Addresses of the last process that was ready; null before the first one. */
  addresses: Addresses | null = null;
  readonly backoff = new Backoff();
  /** Starts it again when it has rested. */
  timer: NodeJS.Timeout | undefined;
  private starts = 0;
  /** What the process said of itself; null until it takes connections of the API port. */
  said: SiblingState | null = null;
  /** Since the last sign of life. No clock tells it: that would go on where the whole machine was paused, and all of them be silent. */
  private looks = 0;
  private howItEnded = '';
  private lastTold = '';

  /** `index` counts from 1. */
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

  /** Called once a second. */
  looked(): void {
    this.looks++;
  }

  get isSilent(): boolean {
    return this.looks > SILENT;
  }

  get isStuck(): boolean {
    return this.looks > STUCK;
  }

  /** `how`: a signal or a code, in words. */
  ended(how: string): void {
    this.child = null;
    this.said = null;
    this.howItEnded = how;
  }

  /** Why the machine is not ready because of this node, in words; empty when it is. */
  problems(): string[] {
    const { nodeId } = this;
    if (this.state === 'resting') return [`${nodeId} ended with ${this.howItEnded} and is started again soon`];
    if (this.state === 'ready' && this.isSilent) return [`${nodeId} does not answer`];
    const reasons = this.said?.reasons ?? [];
    if (this.state !== 'ready' && reasons.length === 0) return [`${nodeId} is starting`];
    return reasons.map((reason) => `${nodeId}: ${reason}`);
  }

  /** Says it to the process, unless that is what it said last. */
  tellOnce(told: SupervisorMessage): void {
    const text = JSON.stringify(told);
    if (text === this.lastTold) return;
    this.lastTold = text;
    this.tell(told);
  }

  /** Lost when the process is gone. */
  tell(told: SupervisorMessage): void {
    if (this.child?.connected) this.child.send(told, () => undefined);
  }
}
