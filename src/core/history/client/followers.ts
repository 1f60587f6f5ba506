/** The channels with history that have local subscribers, and when each of them is compared with its sequencer. */

import type { StreamPosition } from '../../frames/history.js';
import type { Peer } from '../../peers/peer.js';
import { channelOfPresenceStream } from '../../presence-stream-name.js';
import type { ReplicasOf } from '../replication/replica.js';
import { type FollowerDeps, type FollowerLimits, StreamReceiver } from './receiver.js';

/** Holes are looked for in so many channels at once, and in the next ones after a pause. */
const AT_ONCE = 500;
const PAUSE_MS = 10;

export class StreamReceivers {
  private readonly byName = new Map<string, StreamReceiver>();

  constructor(
    private readonly rolesOf: (channel: string) => FollowerDeps,
    private readonly limits: FollowerLimits,
    private readonly keepers: ReplicasOf,
    private readonly later: (ms: number, fn: () => void) => void,
    /** Boot of the process that has that name now; 0: none. */
    private readonly bootOf: (nodeId: string) => number,
  ) {}

  find(name: string): StreamReceiver | undefined {
    return this.byName.get(name);
  }

  /** The channel has its first local subscriber, or its last one has gone. */
  began(name: string): void {
    this.byName.set(name, new StreamReceiver(name, this.rolesOf(name), this.limits));
  }
  ended(name: string): void {
    const follower = this.byName.get(name);
    if (follower === undefined) return;
    follower.over = true;
    this.byName.delete(name);
  }

  onHead({ channel, lineage, top }: StreamPosition): void {
    this.byName.get(channel)?.head(lineage, top);
  }

  /** Messages of that peer may have been missed: of one channel, or of all whose sequencer it is. */
  check(peer: Peer, channel: string | null): void {
    if (channel !== null) return this.byName.get(channel)?.fill();
    this.fill(({ name }) => this.keepers(name)[0] === peer.nodeId);
  }

  /**
   * A stream that was lost with all its keepers begins anew when somebody publishes. Where presence is told that may be never, since
   * those who were there may have been lost, too: so another sequencer is asked, also one of the same name.
   */
  viewChanged(): void {
    this.fill((follower) => {
      if (channelOfPresenceStream(follower.name) === null) return false;
      const before = follower.sequencer;
      follower.sequencer = this.bootOf(this.keepers(follower.name)[0] ?? '');
      return follower.sequencer !== before;
    });
  }

  private fill(which: (follower: StreamReceiver) => boolean): void {
    let count = 0;
    for (const follower of this.byName.values()) {
      if (!which(follower)) continue;
      const wait = Math.floor(count++ / AT_ONCE) * PAUSE_MS;
      if (wait === 0) follower.fill();
      else this.later(wait, () => follower.fill());
    }
  }

  stop(): void {
    for (const follower of this.byName.values()) follower.over = true;
    this.byName.clear();
  }
}
