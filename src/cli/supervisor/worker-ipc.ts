/**
 * A worker's side of the IPC channel. Tracks the sibling workers and exchanges messages with them through the
 * supervisor.
 */
import type { Sibling, SiblingState, WorkerGroup } from '../../node/workers/worker-group.js';
import type { SupervisorMessage, WorkerMessage } from './ipc-messages.js';

/** Interval between checks of this worker's state. */
const CHECK_INTERVAL_MS = 100;
/** A heartbeat is sent after this many checks without a state change. */
const CHECKS_PER_HEARTBEAT = 10;
/** Timeout for a request to another worker. */
const REQUEST_TIMEOUT_MS = 3000;

const ASK = 'ask';
const ANSWER = 'answer';
interface WorkerRequest {
  readonly id: number;
  readonly op: string;
  readonly body: unknown;
}
interface WorkerResponse {
  readonly id: number;
  readonly body: unknown;
}

export class SupervisedNode implements WorkerGroup {
  machine = '';
  isFirstWorkerCutOff = false;
  private ownKey = '';
  private siblings: readonly Sibling[] = [];
  private othersReasons: readonly string[] = ['waiting for the list of worker processes from the supervisor'];
  private lastId = 0;
  private readonly changed: (() => void)[] = [];
  private readonly messageHandlers = new Map<string, (from: string, body: unknown) => void>();
  private readonly requestHandlers = new Map<string, (body: unknown) => unknown>();
  private readonly pending = new Map<number, (body: unknown) => void>();

  constructor() {
    process.on('message', (message) => {
      // String messages carry API connections and are handled elsewhere.
      if (typeof message === 'object') this.onSupervisorMessage(message as SupervisorMessage);
    });
    this.onMessage(ASK, (from, body) => void this.respond(from, body as WorkerRequest));
    this.onMessage(ANSWER, (_from, body) =>
      this.pending.get((body as WorkerResponse).id)?.((body as WorkerResponse).body),
    );
  }

  nodeIds(): readonly string[] {
    return this.siblings.map(({ nodeId }) => nodeId);
  }
  others(): readonly Sibling[] {
    return this.siblings.filter(({ key }) => key !== this.ownKey);
  }
  primary(): Sibling | null {
    const [first] = this.siblings;
    return first === undefined || first.key === this.ownKey ? null : first;
  }
  reasons(): readonly string[] {
    return this.othersReasons;
  }
  onChange(fn: () => void): void {
    this.changed.push(fn);
  }
  send(to: string, op: string, body: unknown): void {
    this.post({ kind: 'to', to, op, body });
  }
  onMessage(op: string, fn: (from: string, body: unknown) => void): void {
    this.messageHandlers.set(op, fn);
  }
  onRequest(op: string, fn: (body: unknown) => unknown): void {
    this.requestHandlers.set(op, fn);
  }

  request(key: string, op: string, body: unknown): Promise<unknown> {
    const id = ++this.lastId;
    return new Promise((resolve) => {
      const end = (answer: unknown) => {
        clearTimeout(timer);
        this.pending.delete(id);
        resolve(answer);
      };
      const timer = setTimeout(() => end(null), REQUEST_TIMEOUT_MS);
      this.pending.set(id, end);
      this.send(key, ASK, { id, op, body } satisfies WorkerRequest);
    });
  }

  /** Tells the supervisor whether this worker is loading its store, which can take longer than the heartbeat timeout. */
  reportLoading(isLoading: boolean): void {
    this.post({ kind: 'loading', isLoading });
  }

  report(state: () => SiblingState): void {
    let lastSent = '';
    let checks = 0;
    const check = () => {
      const now = state();
      const text = JSON.stringify(now);
      if (text === lastSent && ++checks < CHECKS_PER_HEARTBEAT) return;
      lastSent = text;
      checks = 0;
      this.post({ kind: 'state', ...now });
    };
    setInterval(check, CHECK_INTERVAL_MS).unref();
    check();
  }

  private onSupervisorMessage(message: SupervisorMessage): void {
    if (message.kind === 'from') return this.messageHandlers.get(message.op)?.(message.from, message.body);
    this.machine = message.machine;
    this.isFirstWorkerCutOff = message.isFirstWorkerCutOff;
    this.ownKey = message.you;
    this.siblings = message.siblings;
    this.othersReasons = message.reasons;
    for (const fn of this.changed) fn();
  }

  private async respond(from: string, { id, op, body }: WorkerRequest): Promise<void> {
    const answer = await this.requestHandlers.get(op)?.(body);
    this.send(from, ANSWER, { id, body: answer ?? null } satisfies WorkerResponse);
  }

  private post(message: WorkerMessage): void {
    // If the supervisor has exited, this worker is about to shut down.
    if (process.connected) process.send?.(message, undefined, undefined, () => undefined);
  }
}
