/**
 * Receipts for the replay window of a client on an HTTP transport, which has no WebSocket pings. The protocol's own pongs
 * carry no ID, but a client answers every ping, so they are matched by their order.
 */

import { type ReceiptLink, ReplayWindow } from '../../core/clients/replay-window.js';
import type { Clock } from '../../core/ports.js';

export class PingReceipts implements ReceiptLink {
  readonly window: ReplayWindow;
  /** The ID of each requested receipt, by the number of its ping. */
  private readonly ids = new Map<number, number>();

  constructor(
    clock: Clock,
    /** Returns the number of the ping. */
    private readonly sendPing: () => number,
  ) {
    this.window = new ReplayWindow(clock, this);
  }

  requestReceipt(id: number): void {
    this.ids.set(this.sendPing(), id);
  }

  /** `ping` is the number of the ping that the client has answered. */
  ponged(ping: number): void {
    const id = this.ids.get(ping);
    if (this.ids.delete(ping)) this.window.confirm(id!);
  }
}
