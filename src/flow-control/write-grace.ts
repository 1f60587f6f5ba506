/**
 * The TLS sockets and HTTP/2 streams of Node.js complete a write only in a later event-loop iteration (tick), however fast the
 * client reads. A full send buffer therefore does not show that such a client is slow. It may exceed its limit until a few
 * ticks have passed without a completed write.
 */

/** The most that a client may exceed its limit by. By default, Linux accepts at most this much from a synchronous write. */
export const GRACE_BYTES = 4 * 1024 * 1024;
/** A write starts at the end of a tick, and TLS reports it in one of the next two. */
const GRACE_TICKS = 4;

export class WriteGrace {
  private ticksLeft = GRACE_TICKS;
  private lastBytes = 0;

  constructor(private readonly output: { readonly bufferedBytes: number }) {
    setImmediate(this.endTick);
  }

  /** Returns true if the send buffer may exceed its limit by `excessBytes`. */
  allows(excessBytes: number): boolean {
    if (this.ticksLeft === 0) return false;
    this.checkProgress();
    return excessBytes <= GRACE_BYTES;
  }

  private checkProgress(): void {
    const { bufferedBytes } = this.output;
    if (bufferedBytes < this.lastBytes) this.ticksLeft = GRACE_TICKS;
    this.lastBytes = bufferedBytes;
  }

  private readonly endTick = (): void => {
    this.ticksLeft--;
    this.checkProgress();
    if (this.ticksLeft > 0) setImmediate(this.endTick);
  };
}
