/**
 * Estimates how much of its output a WebSocket client still has to read before it can answer a ping. Every delivery path
 * counts its writes here, so the client's deadlines do not depend on the size of its channels.
 */

/** The output that may be in the kernel in addition to the client's send buffer. It is the default maximum on Linux. */
const KERNEL_BYTES = 4 * 1024 * 1024;

interface ReadLimits {
  readonly minBytesPerSecond: number;
  readonly maxBackpressureBytes: number;
}

export class ReadProgress {
  /** All bytes that were written to the socket. A ping carries this number, and its pong returns it. */
  sentBytes = 0;
  /** The bytes that were unread at the client's last activity, plus those written since. */
  unconfirmedBytes = 0;
  /** The time at which a client at `minBytesPerSecond` has read all output. */
  private readBy = 0;

  constructor(private readonly limits: ReadLimits) {}

  add(bytes: number, now: number): void {
    this.sentBytes += bytes;
    this.unconfirmedBytes += bytes;
    this.readBy = Math.max(this.readBy, now) + this.msFor(bytes);
  }

  remainingMs(now: number): number {
    return Math.max(0, this.readBy - now);
  }

  /** Handles a pong, which shows that the client has read the first `readBytes` of the output. */
  confirm(readBytes: number, now: number): void {
    this.limitUnread(Math.max(0, this.sentBytes - readBytes), now);
  }

  /** Handles other input. It confirms no output, because a client can send requests while it is still downloading. */
  recordActivity(now: number): void {
    const { minBytesPerSecond, maxBackpressureBytes } = this.limits;
    const unreadBytes = Math.floor((this.remainingMs(now) * minBytesPerSecond) / 1000);
    // Without a maximum, the estimate for a fast client that sends no pongs would grow for as long as it is connected.
    this.limitUnread(Math.min(unreadBytes, maxBackpressureBytes + KERNEL_BYTES), now);
  }

  /** Lowers the estimate to the most that can still be in transit: the socket's buffer and that of the kernel. */
  limitToBuffers(socketBufferedBytes: number, now: number): void {
    this.limitUnread(socketBufferedBytes + KERNEL_BYTES, now);
  }

  private limitUnread(bytes: number, now: number): void {
    this.unconfirmedBytes = Math.min(this.unconfirmedBytes, bytes);
    this.readBy = Math.min(this.readBy, now + this.msFor(bytes));
  }

  private msFor(bytes: number): number {
    return (1000 * bytes) / this.limits.minBytesPerSecond;
  }
}
