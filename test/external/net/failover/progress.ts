/** The messages that one client has published or received, and the longest pause between two of them. */
export class Progress {
  readonly messages: string[] = [];
  /** The time at which each message was added. */
  readonly times = new Map<string, number>();
  /** Failed publishes, and reports of messages that cannot be recovered. */
  readonly problems: string[] = [];
  longestPauseMs = 0;
  private lastAt = performance.now();

  add(message: string): void {
    const now = performance.now();
    this.longestPauseMs = Math.max(this.longestPauseMs, now - this.lastAt);
    this.lastAt = now;
    this.messages.push(message);
    this.times.set(message, now);
  }

  resetPause(): void {
    this.longestPauseMs = 0;
  }
}
