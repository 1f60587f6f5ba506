/**
 * A worker's side of the IPC channel. Tracks the sibling workers and exchanges messages with them through the
 * supervisor.
 */
import type { Sibling, SiblingState, WorkerGroup } from '../../node/workers/worker-group.js';
import type { SupervisorMessage, WorkerMessage } from './ipc-messages.js';

/** Interval between checks of this worker's state. */
const LOOK_MS = 100;
/** A heartbeat is sent after this many checks without a state change. */
const LOOKS_PER_SIGN = 10;
/** Timeout for a request to another worker. */
const ANSWER_MS = 3000;

const ASK = 'ask';
const ANSWER = 'answer';
interface Question {
  readonly id: number;
  readonly op: string;
  readonly body: unknown;
}
interface Answer {
  readonly id: number;
  readonly body: unknown;
}

export class SupervisedNode implements WorkerGroup {
  machine = '';
  private you = '';
  private siblings: readonly Sibling[] = [];
  private othersReasons: readonly string[] = ['waiting for the list of workers from the supervisor'];
  private lastId = 0;
  private readonly changed: (() => void)[] = [];
  private readonly told = new Map<string, (from: string, body: unknown) => void>();
  private readonly asked = new Map<string, (body: unknown) => unknown>();
  private readonly open = new Map<number, (body: unknown) => void>();

  constructor() {
    process.on('message', (message) => {
      // String messages carry API connections and are handled elsewhere.
      if (typeof message === 'object') this.heard(message as SupervisorMessage);
    });
    this.onTold(ASK, (from, body) => void this.answer(from, body as Question));
    this.onTold(ANSWER, (_from, body) => this.open.get((body as Answer).id)?.((body as Answer).body));
  }

  nodeIds(): readonly string[] {
    return this.siblings.map(({ nodeId }) => nodeId);
  }
  others(): readonly Sibling[] {
    return this.siblings.filter(({ key }) => key !== this.you);
  }
  primary(): Sibling | null {
    const [first] = this.siblings;
    return first === undefined || first.key === this.you ? null : first;
  }
  reasons(): readonly string[] {
    return this.othersReasons;
  }
  onChange(fn: () => void): void {
    this.changed.push(fn);
  }
  tell(to: string, op: string, body: unknown): void {
    this.say({ kind: 'to', to, op, body });
  }
  onTold(op: string, fn: (from: string, body: unknown) => void): void {
    this.told.set(op, fn);
  }
  onAsked(op: string, fn: (body: unknown) => unknown): void {
    this.asked.set(op, fn);
  }

  ask(key: string, op: string, body: unknown): Promise<unknown> {
    const id = ++this.lastId;
    return new Promise((resolve) => {
      const end = (answer: unknown) => {
        clearTimeout(timer);
        this.open.delete(id);
        resolve(answer);
      };
      const timer = setTimeout(() => end(null), ANSWER_MS);
      this.open.set(id, end);
      this.tell(key, ASK, { id, op, body } satisfies Question);
    });
  }

  report(state: () => SiblingState): void {
    let said = '';
    let looks = 0;
    const look = () => {
      const now = state();
      const text = JSON.stringify(now);
      if (text === said && ++looks < LOOKS_PER_SIGN) return;
      said = text;
      looks = 0;
      this.say({ kind: 'state', ...now });
    };
    setInterval(look, LOOK_MS).unref();
    look();
  }

  private heard(told: SupervisorMessage): void {
    if (told.kind === 'from') return this.told.get(told.op)?.(told.from, told.body);
    this.machine = told.machine;
    this.you = told.you;
    this.siblings = told.siblings;
    this.othersReasons = told.reasons;
    for (const fn of this.changed) fn();
  }

  private async answer(from: string, { id, op, body }: Question): Promise<void> {
    const answer = await this.asked.get(op)?.(body);
    this.tell(from, ANSWER, { id, body: answer ?? null } satisfies Answer);
  }

  private say(said: WorkerMessage): void {
    // If the supervisor has exited, this worker is about to shut down.
    if (process.connected) process.send?.(said, undefined, undefined, () => undefined);
  }
}
