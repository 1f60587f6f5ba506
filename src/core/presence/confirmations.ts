/**
 * Tracks local members that the channel's leader may not have recorded yet. A subscribe is confirmed only after its member is recorded,
 * so a presence query on any node lists every confirmed subscriber.
 */
import type { Clock } from '../ports.js';

/** Asks the leader which of the clients are recorded on all replicas. `done` is called once. */
export type CheckRecorded = (channel: string, clients: string[], done: (recorded: readonly string[]) => void) => void;

interface PendingChannel {
  /**
   * The unconfirmed clients, by client ID. A client that leaves and joins again gets a new object, so an earlier
   * response cannot confirm the new join.
   */
  readonly clients: Map<string, { sent: boolean }>;
  checking: boolean;
  retryMs: number;
}

const FIRST_RETRY_MS = 20;
const MAX_RETRY_MS = 500;
const MAX_CHECKED_CLIENTS = 10_000;

export class Confirmations {
  private readonly pending = new Map<string, PendingChannel>();

  constructor(
    private readonly clock: Pick<Clock, 'after'>,
    private readonly checkRecorded: CheckRecorded,
    private readonly confirmed: (channel: string) => void,
  ) {}

  isPending(channel: string, client: string): boolean {
    return this.pending.get(channel)?.clients.has(client) ?? false;
  }

  added(channel: string, client: string): void {
    const pending = this.pending.get(channel) ?? { clients: new Map(), checking: false, retryMs: FIRST_RETRY_MS };
    this.pending.set(channel, pending);
    pending.clients.set(client, { sent: false });
  }

  removed(channel: string, client: string): void {
    this.pending.get(channel)?.clients.delete(client);
  }

  /** Called when all changes of the channel have been sent to its leader. */
  sent(channel: string): void {
    const pending = this.pending.get(channel);
    if (pending === undefined) return;
    for (const state of pending.clients.values()) state.sent = true;
    if (!pending.checking) this.check(channel, pending);
  }

  private check(channel: string, pending: PendingChannel): void {
    const checked = new Map([...pending.clients].filter(([, { sent }]) => sent).slice(0, MAX_CHECKED_CLIENTS));
    pending.checking = checked.size > 0;
    if (pending.clients.size === 0) this.pending.delete(channel);
    if (!pending.checking) return;
    this.checkRecorded(channel, [...checked.keys()], (recorded) => {
      for (const client of recorded)
        if (pending.clients.get(client) === checked.get(client)) pending.clients.delete(client);
      if (recorded.length > 0) this.confirmed(channel);
      if (recorded.length === checked.size) {
        pending.retryMs = FIRST_RETRY_MS;
        return this.check(channel, pending);
      }
      this.clock.after(pending.retryMs, () => this.check(channel, pending));
      pending.retryMs = Math.min(2 * pending.retryMs, MAX_RETRY_MS);
    });
  }
}
