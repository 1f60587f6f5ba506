/** What few clients have: channels whose messages the script words for them, and room for what they missed. */
import { ReplayCredit } from '../flow-control/replay-credit.js';

export class DeliveryOptions {
  readonly missed = new ReplayCredit();
  private readonly presented = new Set<string>();

  /** Whether its messages of that channel are what the script makes of them. */
  presents(channel: string): boolean {
    return this.presented.has(channel);
  }

  present(channel: string, yes: boolean): void {
    if (yes) this.presented.add(channel);
    else this.presented.delete(channel);
  }
}
