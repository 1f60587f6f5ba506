/**
 * Acknowledgements that arrive before their subscription. After a reconnect, client libraries send their queued RPCs
 * without waiting for the subscribe replies, and even before a subscribe that needs a new token.
 */
import type { Cancel } from '../../core/ports.js';
import { badRequest, ERRORS, type ErrorCode } from './codes.js';
import type { AdapterDeps } from './deps.js';

/** Client libraries wait five seconds for a reply. */
const WAIT_MS = 4000;
const MAX_WAITING = 1024;
/** The approximate memory of a waiting acknowledgement. */
const ACK_BYTES = 1024;

/** Receives null if the acknowledgement can be applied. */
type Resume = (error: ErrorCode | null) => void;

interface EarlyAck {
  readonly channel: string;
  readonly resume: Resume;
  readonly cancel: Cancel;
}

const notSubscribed = (channel: string): ErrorCode => ({
  ...badRequest(`not subscribed to ${channel}; acknowledge again when the subscribe has succeeded`),
  temporary: true,
});

export class EarlyAcks {
  private readonly waiting = new Set<EarlyAck>();

  constructor(private readonly deps: Pick<AdapterDeps, 'clock' | 'budgets'>) {}

  /** Calls `resume` once, unless the client disconnects first. */
  add(channel: string, resume: Resume): void {
    const reservation = this.waiting.size < MAX_WAITING ? this.deps.budgets.requests.reserve(ACK_BYTES) : null;
    if (reservation === null) return resume(ERRORS.tooManyRequests);
    const cancelTimer = this.deps.clock.after(WAIT_MS, () => {
      cancel();
      resume(notSubscribed(channel));
    });
    const cancel = (): void => {
      cancelTimer();
      reservation.release();
      this.waiting.delete(ack);
    };
    const ack = { channel, resume, cancel };
    this.waiting.add(ack);
  }

  /** Resumes the acknowledgements of a channel. If the client's position was unknown, their offsets would cover unread messages. */
  subscribed(channel: string, isPositionUnknown: boolean): void {
    for (const ack of [...this.waiting]) {
      if (ack.channel !== channel || !this.waiting.has(ack)) continue;
      ack.cancel();
      ack.resume(isPositionUnknown ? ERRORS.unrecoverablePosition : null);
    }
  }

  clear(): void {
    for (const ack of this.waiting) ack.cancel();
  }
}
