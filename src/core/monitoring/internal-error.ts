/** Reports an exception that only a bug in lumesh can cause. */
import { isError } from '../../errors.js';
import type { Log, Meter } from '../ports.js';

/**
 * Logs and counts an unexpected exception that the caller has contained, such as one that failed a single request.
 * `during` completes the phrase "internal error in". In the simulator, the call fails the run.
 */
export function recordInternalError(
  { log, meter }: { readonly log: Pick<Log, 'error'>; readonly meter: Pick<Meter, 'count'> },
  during: string,
  error: unknown,
): void {
  meter.count('internal_errors_total');
  const { message, stack } = isError(error) ? error : { message: String(error), stack: undefined };
  log.error(`internal error in ${during}; please report this bug`, { event: 'internal_error', error: message, stack });
}
