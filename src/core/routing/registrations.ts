/**
 * The registrations sent to one peer in one session (rule 4). They are numbered consecutively, so a frame needs only
 * the first number and an acknowledgement covers a range.
 */
import type { Peer } from '../peers/peer.js';
import type { ChannelState, Registration } from './channel-state.js';

/** The maximum number of registrations per REGISTER frame. */
const FRAME_ENTRIES = 1000;

export class Registrations {
  /**
   * The unacknowledged registrations, starting at number `first`. A slot is undefined if it was acknowledged out of
   * order.
   */
  private readonly waiting: (Registration | undefined)[] = [];
  private first = 1;
  /** The contents of the next frame. */
  private channels: string[] = [];
  private off: number[] = [];

  constructor(private readonly peer: Peer) {}

  /** True if all registrations are acknowledged. */
  get quiet(): boolean {
    return this.waiting.length === 0;
  }

  /** Queues a registration, or an unregistration if `on` is false. */
  add(channel: ChannelState, on: boolean): Registration {
    const { peer } = this;
    const registration = { channel, peer, session: peer.session!, acked: false };
    this.waiting.push(registration);
    if (!on) this.off.push(this.channels.length);
    if (this.channels.push(channel.name) === FRAME_ENTRIES) this.flush();
    return registration;
  }

  flush(): void {
    const { channels, off } = this;
    if (channels.length === 0) return;
    const first = this.first + this.waiting.length - channels.length;
    this.channels = [];
    this.off = [];
    this.peer.sendQueue.sendControl({ kind: 'register', first, channels, off });
  }

  /** Applies `runs` (see RegisterAck) and calls `acked` for each newly acknowledged registration. */
  acknowledge(runs: readonly number[], acked: (registration: Registration) => void): void {
    const { waiting, first } = this;
    for (let i = 0; i < runs.length; i += 2) {
      const from = Math.max(0, runs[i] - first);
      const to = Math.min(waiting.length, runs[i] + runs[i + 1] - first);
      for (let at = from; at < to; at++) {
        const registration = waiting[at];
        waiting[at] = undefined;
        if (registration !== undefined) acked(registration);
      }
    }
    let over = 0;
    while (over < waiting.length && waiting[over] === undefined) over++;
    waiting.splice(0, over);
    this.first += over;
  }
}
