/** The real `ConnectionGate` and `Admission`, between models of Linux's accept queue, the event loop and the storage. */
import { Admission } from '../../../../src/flow-control/admission.js';
import { ConnectionGate, SAMPLE_MS } from '../../../../src/net/connection-gate.js';
import { STEP_MS, Timers } from './simulated-time.js';

/** Publishes per second, with one connection for each. */
export const CAPACITY = 200;
const ACCEPT_MS = 1;
const START_MS = 2;
const REQUEST_MS = 2;
const CLOSE_MS = 0.5;
const WRITE_MS = 10;
/** The delays before each repetition of an ignored connection attempt. */
const SYN_RETRY_MS = [1000, 1000, 1000, 1000, 1000, 2000, 4000, 8000, 16_000, 32_000];

export interface ModelConnection {
  /** True once the caller has closed the connection. A connection that is already queued stays in the queue. */
  hasLeft: boolean;
  onStarted(): void;
  onReset(): void;
}

const ignore = (): void => {};

export class ModelNode {
  isFrozen = false;
  /** Writes to channels with this prefix do not finish. */
  stalledPrefix: string | null = null;
  ignoredAttempts = 0;
  refusals = 0;
  longestAdmissionQueue = 0;
  readonly gate: ConnectionGate<ModelConnection>;
  private readonly timers = new Timers();
  private readonly admission: Admission;
  private readonly acceptQueue: ModelConnection[] = [];
  private readonly input: (() => void)[] = [];
  private readonly immediates: (() => void)[] = [];
  /** The CPU time that is left in this step. */
  private cpuMs = 0;
  private sampledAt = 0;

  constructor(
    private readonly network: Timers,
    { canHold = true } = {},
  ) {
    const defer = (run: () => void): void => void this.immediates.push(run);
    this.admission = new Admission({
      clock: { now: this.timers.now, after: this.timers.after, defer },
      log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
      meter: { count: ignore },
      heapBytes: 2 ** 30,
      hasHistory,
    });
    this.gate = new ConnectionGate({
      start: (connection) => this.receive(START_MS, connection.onStarted),
      expire: (connection) => this.receive(CLOSE_MS, connection.onReset),
      room: () => Number.POSITIVE_INFINITY,
      canHold: () => canHold,
      defer,
    });
  }

  connect(connection: ModelConnection, attempt = 0): void {
    if (connection.hasLeft) return;
    if (this.acceptQueue.length <= this.gate.limit.backlog) return void this.acceptQueue.push(connection);
    this.ignoredAttempts++;
    if (attempt === SYN_RETRY_MS.length) connection.onReset();
    else this.network.after(SYN_RETRY_MS[attempt], () => this.connect(connection, attempt + 1));
  }

  /** Runs `handle` in the next iteration of the event loop, where it takes `cpuMs`. */
  receive(cpuMs: number, handle: () => void): void {
    this.input.push(() => {
      this.cpuMs -= cpuMs;
      handle();
    });
  }

  publish(connection: ModelConnection, channel: string, respond: (error?: object) => void): void {
    const refuse = ({ code, message }): void => {
      this.refusals++;
      respond({ code, message, retry: true, executed: false, retryAfterSeconds: 1 });
    };
    const start = (): void => (hasHistory(channel) ? this.write(channel, respond) : respond());
    const isCancelled = (): boolean => connection.hasLeft;
    this.receive(REQUEST_MS, () =>
      this.admission.admit({ params: '', user: undefined, channels: () => [channel], isCancelled, start, refuse }),
    );
  }

  step(): void {
    if (this.isFrozen) return;
    const now = this.network.now();
    this.cpuMs = Math.min(this.cpuMs, 0) + STEP_MS;
    this.timers.advanceTo(now);
    this.longestAdmissionQueue = Math.max(this.longestAdmissionQueue, this.admission.requests.waiting);
    if (now - this.sampledAt >= SAMPLE_MS) {
      this.gate.sample(now - this.sampledAt, this.acceptQueue.length);
      this.sampledAt = now;
    }
    while (this.cpuMs > 0 && this.acceptQueue.length + this.input.length + this.immediates.length > 0) this.iterate();
  }

  /** Like libuv, accepts one connection, reads all input, and then runs the immediates. */
  private iterate(): void {
    const connection = this.acceptQueue.shift();
    if (connection !== undefined) {
      this.cpuMs -= ACCEPT_MS;
      this.gate.accept(connection);
    }
    for (const handle of this.input.splice(0)) handle();
    for (const run of this.immediates.splice(0)) run();
  }

  private write(channel: string, done: () => void): void {
    const { requests } = this.admission;
    const operation = requests.begin(channel);
    const finish = (): void => {
      if (this.stalledPrefix !== null && channel.startsWith(this.stalledPrefix))
        return void this.timers.after(10 * WRITE_MS, finish);
      requests.end(operation);
      done();
    };
    this.timers.after(WRITE_MS, finish);
  }
}

const hasHistory = (channel: string): boolean => channel.startsWith('inbox');
