/** Limits the memory of undelivered webhook events on one node, so that a failing endpoint cannot exhaust it. */

export interface WebhookBacklog {
  /** The memory of the events that wait for a request. */
  readonly queuedBytes: number;
  dropOldest(): void;
}

export class WebhookBudget {
  readonly backlogs = new Set<WebhookBacklog>();
  /** Excludes the one request per webhook that is in flight. */
  bytes = 0;

  constructor(private readonly maxBytes = Number.POSITIVE_INFINITY) {}

  /**
   * Drops events until the limit is met. The largest backlog loses them, so a failing webhook does not affect a healthy one. The
   * oldest go first, because the newest describe the current state of a channel.
   */
  enforce(): void {
    while (this.bytes > this.maxBytes)
      [...this.backlogs].reduce((a, b) => (b.queuedBytes > a.queuedBytes ? b : a)).dropOldest();
  }
}
