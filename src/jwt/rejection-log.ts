/** Counts every rejected client token, reports it as a refusal, and logs a sample of them. The token itself is never logged. */
import type { Connection } from '../core/connection.js';
import { recordInternalError } from '../core/internal-error.js';
import type { Log, Meter } from '../core/ports.js';
import type { Rejected } from './verification-key.js';

const LOG_INTERVAL_MS = 10_000;
const MAX_REASON_LENGTH = 200;

export class RejectionLog {
  /** Each rejection reason is rate-limited separately, so that routine expired tokens cannot hide a wrong signature. */
  private readonly recent = new Map<string, { loggedAt: number; suppressed: number }>();

  constructor(
    private readonly log: Log,
    private readonly meter: Meter,
  ) {}

  record(
    { reason, error, user, bug }: Rejected,
    client: Pick<Connection, 'remoteAddress' | 'refused'> | null,
    channel?: string,
  ): void {
    if (bug !== undefined) recordInternalError({ log: this.log, meter: this.meter }, 'the check of a token', bug);
    client?.refused({ action: 'token', reason, text: error, user, channel });
    this.meter.count('tokens_rejected_total', 1, reason);
    const now = performance.now();
    const last = this.recent.get(reason);
    if (last !== undefined && now - last.loggedAt < LOG_INTERVAL_MS) {
      last.suppressed++;
      return;
    }
    this.recent.set(reason, { loggedAt: now, suppressed: 0 });
    this.log[reason === 'expired' || reason === 'missing' ? 'info' : 'warn']('client token rejected', {
      reason: error.slice(0, MAX_REASON_LENGTH),
      user,
      remoteAddress: client?.remoteAddress,
      suppressed: last?.suppressed ?? 0,
    });
  }
}
