/**
 * What one peer is told of this node's interest in one session (rule 4): registrations under consecutive numbers, so that a frame
 * holds the first one, and an acknowledgement a run of them.
 */
import type { Peer } from '../peers/peer.js';
import type { ChannelState, Registration } from './channel-state.js';

/** Registrations of one REGISTER frame. */
const FRAME_ENTRIES = 1000;

export class Registrations {
  /** Not acknowledged, in order; undefined where one that was told later was faster. The first has the number `first`. */
  private readonly waiting: (Registration | undefined)[] = [];
  private first = 1;
  /** Told with the next `flush`. */
  private channels: string[] = [];
  private off: number[] = [];

  constructor(private readonly peer: Peer) {}

  /** Everything that was said is acknowledged. */
  get quiet(): boolean {
    return this.waiting.length === 0;
  }

  /** That this node wants the channel, or no longer does. */
  tell(channel: ChannelState, on: boolean): Registration {
    const { peer } = this;
    const told = { channel, peer, session: peer.session!, acked: false };
    this.waiting.push(told);
    if (!on) this.off.push(this.channels.length);
    if (this.channels.push(channel.name) === FRAME_ENTRIES) this.flush();
    return told;
  }

  flush(): void {
    const { channels, off } = this;
    if (channels.length === 0) return;
    const first = this.first + this.waiting.length - channels.length;
    this.channels = [];
    this.off = [];
    this.peer.outbox.sendControl({ kind: 'register', first, channels, off });
  }

  /** `runs`: as in frames/index.ts RegisterAck. Calls `acked` for each that was not acknowledged before. */
  acknowledge(runs: readonly number[], acked: (told: Registration) => void): void {
    const { waiting, first } = this;
    for (let i = 0; i < runs.length; i += 2) {
      const from = Math.max(0, runs[i] - first);
      const to = Math.min(waiting.length, runs[i] + runs[i + 1] - first);
      for (let at = from; at < to; at++) {
        const told = waiting[at];
        waiting[at] = undefined;
        if (told !== undefined) acked(told);
      }
    }
    let over = 0;
    while (over < waiting.length && waiting[over] === undefined) over++;
    waiting.splice(0, over);
    this.first += over;
  }
}
