/** Pulls jobs from a consumer, keeps their leases while they run, and acknowledges or releases them. */

import { fromBase64, utf8 } from './encoding.js';
import { LumeshError } from './error.js';
import type * as api from './generated/api.js';
import { checkDuration, checkNoOthers } from './options.js';
import { sleep } from './time.js';
import type { RetryOptions, Transport } from './transport.js';

export interface Job extends Readonly<api.PulledMessage> {
  /** Aborted if the lease is lost, after which another worker may run the same job. */
  readonly signal: AbortSignal;
  /** Parses the payload as JSON. */
  json<T = unknown>(): T;
  /** Returns the payload as bytes, whether it was published as text or as binary data. */
  bytes(): Uint8Array;
}

export type JobHandler = (job: Job) => unknown;

export interface WorkOptions extends Pick<api.ConsumersPullParams, 'start' | 'maxAttempts' | 'deadLetterChannel'> {
  /** The number of jobs that run at the same time, up to 1,000. Default: 1. */
  readonly concurrency?: number | undefined;
  /** How long a job waits for another worker if this one crashes. Jobs can run for longer. Default: 30. */
  readonly leaseSeconds?: number | undefined;
  /** Returns the delay before a failed job runs again. Default: 1 second, doubling up to 5 minutes. */
  readonly retryDelaySeconds?: ((attempts: number) => number) | undefined;
  /** Stops the worker. */
  readonly signal?: AbortSignal | undefined;
  /** Receives the errors after which the worker continues. Default: `console.error`. */
  readonly onError?: ((error: unknown, job?: Job) => void) | undefined;
  /** Called when retention has removed jobs that no worker finished. Default: `console.error`. */
  readonly onGap?: (() => void) | undefined;
}

const MAX_CONCURRENCY = 1000;
/**
 * A stopping worker waits for its last pull, so pulls are short. Aborting a pull instead could lose a response that is
 * on its way, and its jobs would then wait for their leases to end.
 */
const PULL_WAIT_SECONDS = 2;
/** Leases are extended this often per lease, so that one failed attempt does not lose them. */
const EXTENSIONS_PER_LEASE = 3;

export class Worker {
  /** The jobs whose leases are being extended, by lease. */
  private readonly leased = new Map<string, { job: Job; controller: AbortController }>();
  /** The jobs that occupy a slot, which they do until their outcome is stored. */
  private readonly running = new Set<Promise<void>>();
  /** Aborted by the caller's signal or by a fatal error. */
  private readonly stopping = new AbortController();
  private fatal: { error: unknown } | null = null;
  private onSlotFree = (): void => {};
  private isInGap = false;
  private readonly concurrency: number;
  private readonly leaseSeconds: number;

  constructor(
    private readonly transport: Transport,
    private readonly consumer: { readonly channel: string; readonly consumer: string },
    private readonly handler: JobHandler,
    private readonly options: WorkOptions,
  ) {
    const { concurrency = 1, leaseSeconds = 30, ...rest } = options;
    const { start, maxAttempts, deadLetterChannel, retryDelaySeconds, signal, onError, onGap, ...others } = rest;
    checkNoOthers('work', others);
    if (typeof handler !== 'function') throw new TypeError('the third argument of work must be a function');
    if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > MAX_CONCURRENCY)
      throw new RangeError(`concurrency must be an integer from 1 to ${MAX_CONCURRENCY}, but is ${concurrency}`);
    this.concurrency = concurrency;
    this.leaseSeconds = checkDuration('leaseSeconds', leaseSeconds);
  }

  async run(): Promise<void> {
    const { signal } = this.options;
    if (signal?.aborted) return;
    const stop = (): void => this.stopping.abort();
    signal?.addEventListener('abort', stop);
    const finished = new AbortController();
    const extending = this.stopOnError(this.extendLeases(finished.signal));
    await this.stopOnError(this.pullJobs());
    await Promise.all(this.running);
    finished.abort();
    await extending;
    signal?.removeEventListener('abort', stop);
    if (this.fatal) throw this.fatal.error;
  }

  private async pullJobs(): Promise<void> {
    const { signal } = this.stopping;
    let failures = 0;
    while (!signal.aborted) {
      if (this.running.size === this.concurrency) {
        await new Promise<void>((resolve) => (this.onSlotFree = resolve));
        continue;
      }
      let pulled: api.ConsumersPullResult;
      try {
        pulled = await this.pull();
        failures = 0;
      } catch (error) {
        if (!(error instanceof LumeshError && error.retry)) throw error;
        // An outage is reported once, not for each attempt.
        if (++failures === 1) this.report(error);
        await sleep(this.transport.retryDelay(error, failures), signal);
        continue;
      }
      if (signal.aborted) return this.giveBack(pulled.messages);
      for (const message of pulled.messages) this.start(message);
      this.noteGap(pulled.gap);
    }
  }

  private pull(): Promise<api.ConsumersPullResult> {
    const { start, maxAttempts, deadLetterChannel } = this.options;
    const [max, waitSeconds] = [this.concurrency - this.running.size, PULL_WAIT_SECONDS];
    const params = { max, waitSeconds, leaseSeconds: this.leaseSeconds, start, maxAttempts, deadLetterChannel };
    return this.call('pull', params, { waitSeconds, maxAttempts: 1 });
  }

  /** Reports a gap once. Pulls repeat the notice until a later message is acknowledged. */
  private noteGap(isInGap: boolean): void {
    const isNew = isInGap && !this.isInGap;
    this.isInGap = isInGap;
    if (!isNew) return;
    if (this.options.onGap) this.options.onGap();
    else
      console.error(
        `lumesh: jobs on ${this.consumer.channel} expired unprocessed; raise size or ttlSeconds in history`,
      );
  }

  private start(message: api.PulledMessage): void {
    const controller = new AbortController();
    const bytes = (): Uint8Array =>
      message.base64 === undefined ? utf8(message.data ?? '') : fromBase64(message.base64);
    const json = () => JSON.parse(message.data ?? new TextDecoder().decode(bytes()));
    const job: Job = { ...message, signal: controller.signal, json, bytes };
    this.leased.set(job.lease, { job, controller });
    const task = this.stopOnError(this.process(job)).then(() => {
      this.running.delete(task);
      this.onSlotFree();
    });
    this.running.add(task);
  }

  private async process(job: Job): Promise<void> {
    try {
      await this.handler(job);
    } catch (error) {
      this.leased.delete(job.lease);
      const delaySeconds = this.options.retryDelaySeconds?.(job.attempts) ?? Math.min(2 ** (job.attempts - 1), 300);
      const released = this.store('release', { leases: [job.lease], delaySeconds }, job);
      this.report(error, job);
      return released;
    }
    this.leased.delete(job.lease);
    await this.store('ack', { leases: [job.lease] }, job);
  }

  private async giveBack(messages: readonly api.PulledMessage[]): Promise<void> {
    if (messages.length > 0)
      await this.store('release', { leases: messages.map(({ lease }) => lease), countAttempt: false });
  }

  /** Stores an outcome. If that fails, the job is delivered again when its lease ends. */
  private async store(method: 'ack' | 'release', params: object, job?: Job): Promise<void> {
    await this.call(method, params).catch((error) => this.report(error, job));
  }

  private async extendLeases(finished: AbortSignal): Promise<void> {
    const { leaseSeconds } = this;
    const intervalSeconds = leaseSeconds / EXTENSIONS_PER_LEASE;
    const limits = { signal: finished, timeoutSeconds: leaseSeconds, attemptTimeoutSeconds: intervalSeconds };
    while (!finished.aborted) {
      const interval = sleep(intervalSeconds, finished);
      const leases = [...this.leased.keys()];
      if (leases.length > 0) {
        await this.call<api.ConsumersExtendResult>('extend', { leases, leaseSeconds }, limits).then(
          ({ refused }) => refused.forEach((lease) => this.loseLease(lease)),
          (error) => finished.aborted || this.report(error),
        );
      }
      await interval;
    }
  }

  private loseLease(lease: string): void {
    const held = this.leased.get(lease);
    // The job may have finished while the extension was in flight.
    if (!held) return;
    this.leased.delete(lease);
    const message = 'the lease ended before it was extended, so the job may run twice; raise leaseSeconds';
    const error = new LumeshError({ code: 'lease_lost', message, retry: false });
    held.controller.abort(error);
    this.report(error, held.job);
  }

  private call<Result>(method: string, params: object, options?: Partial<RetryOptions>): Promise<Result> {
    const request = JSON.stringify({ ...this.consumer, ...params });
    // The concurrency limits a worker's requests, and an extension must not wait behind the handlers' publishes.
    const result = this.transport.retry({ isRepeatable: true, needsSlot: false, ...options }, (send) =>
      send(`consumers.${method}`, request),
    );
    return result as Promise<Result>;
  }

  private report(error: unknown, job?: Job): void {
    const subject = job ? `attempt ${job.attempts} of job ${job.position}` : 'a call of the worker';
    if (this.options.onError) this.options.onError(error, job);
    else console.error(`lumesh: ${subject} on ${this.consumer.channel} failed:`, error);
  }

  private stopOnError(task: Promise<void>): Promise<void> {
    return task.catch((error) => {
      this.fatal ??= { error };
      this.stopping.abort();
    });
  }
}
