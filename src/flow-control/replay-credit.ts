/**
 * How much more than its bound may wait for a client that catches up: what it still has to read of the messages that it had
 * missed. Without this a slow client would be closed for catching up, and again each time that it comes back.
 */
export class ReplayCredit {
  private missed = 0;

  /** It was given so many bytes that it had missed. */
  gave(bytes: number): void {
    this.missed += bytes;
  }

  /** Where so many bytes wait for it now. */
  of(waiting: number): number {
    this.missed = Math.min(this.missed, waiting);
    return this.missed;
  }
}
