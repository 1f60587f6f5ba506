/** Repeats the calls of a long command through rate limits and failovers, for as long as the command makes progress. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { MethodName, ResultOf } from '../../api/methods/table.js';
import { CommandError, EXIT } from '../exit.js';
import { ApiError, type ClientOptions, call, timeoutSeconds } from './api-client.js';

/** The command gives up after this many times `--timeout` without progress. The default of a minute outlasts a failover. */
const PATIENCE = 6;
const DEFAULT_PAUSE_SECONDS = 0.25;

export class Retrier {
  private progressAt = 0;
  /** A connection failure is retried only if the node has responded before, so that a wrong address fails at once. */
  private hasResponded = false;

  constructor(readonly options: ClientOptions) {}

  /** The method must be safe to repeat. */
  call<Name extends MethodName>(method: Name, params: object): Promise<ResultOf<Name>> {
    return this.run(() => call(this.options, `/v2/${method}`, params));
  }

  async run<Result>(attempt: () => Promise<Result>): Promise<Result> {
    const startedAt = performance.now();
    for (;;) {
      try {
        const result = await attempt();
        this.recordProgress();
        return result;
      } catch (error) {
        this.hasResponded ||= error instanceof ApiError;
        const stalledSeconds = (performance.now() - Math.max(startedAt, this.progressAt)) / 1000;
        if (stalledSeconds > PATIENCE * timeoutSeconds(this.options) || !this.isTemporary(error)) throw error;
        await sleep(1000 * ((error instanceof ApiError && error.fields.retryAfterSeconds) || DEFAULT_PAUSE_SECONDS));
      }
    }
  }

  /** An attempt that succeeds only in part calls this before it throws. */
  recordProgress(): void {
    this.progressAt = performance.now();
    this.hasResponded = true;
  }

  private isTemporary(error: unknown): boolean {
    if (error instanceof ApiError) return error.fields.retry;
    return this.hasResponded && error instanceof CommandError && error.code === EXIT.unreachable;
  }
}
