/** The `isAcknowledged` requests that wait on the leader of one channel until their message is acknowledged. */

import type { Clock } from '../../../ports.js';
import type { Request } from '../protocol.js';
import { attachmentName, type ConsumerRecord, hasAcknowledged } from '../record.js';

interface Check {
  readonly offset: number;
  readonly end: () => void;
}

export class WaitingChecks {
  /** The checks by the attachment name of their consumer, which need not exist yet. */
  private readonly checks = new Map<string, Set<Check>>();

  constructor(private readonly clock: Clock) {}

  /** Calls `done` once, when the message is acknowledged or the request's time is up. */
  add({ id, position, waitMs = 0 }: Request<'isAcknowledged'>, done: () => void): void {
    const name = attachmentName(id);
    const checks = this.checks.get(name) ?? new Set();
    const end = (): void => {
      cancelTimer();
      checks.delete(check);
      if (checks.size === 0) this.checks.delete(name);
      done();
    };
    const check = { offset: position.offset, end };
    const cancelTimer = this.clock.after(waitMs, end);
    this.checks.set(name, checks.add(check));
  }

  changed(name: string, record: ConsumerRecord): void {
    for (const check of this.checks.get(name) ?? []) if (hasAcknowledged(record, check.offset)) check.end();
  }
}
