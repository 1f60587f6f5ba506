/** The channels that this node has anything to do with: one record each, so that a publish needs one look-up by name. */
import { patternOf } from '../pattern.js';
import { channelOfPresenceStream } from '../presence-stream-name.js';
import { ChannelState } from './channel-state.js';
import { PatternIndex } from './pattern-index.js';

const NO_CHANNELS: readonly ChannelState[] = [];

export class ChannelTable {
  private readonly byName = new Map<string, ChannelState>();
  private readonly patterns = new PatternIndex();

  get size(): number {
    return this.byName.size;
  }
  find(name: string): ChannelState | undefined {
    return this.byName.get(name);
  }
  /** The record, made when there is none. Whoever takes a part out of it calls `release`. */
  get(name: string): ChannelState {
    let channel = this.byName.get(name);
    if (channel === undefined) {
      channel = new ChannelState(name, patternOf(name));
      this.byName.set(name, channel);
      if (channel.pattern !== null) this.patterns.add(channel);
    }
    return channel;
  }
  /** What has subscribers on this node, and how many. */
  *subscriberCounts(): Iterable<readonly [name: string, subscribers: number]> {
    for (const { name, audience } of this.byName.values())
      if (audience !== null && channelOfPresenceStream(name) === null) yield [name, audience.subscribers.size];
  }
  /** Records of the patterns, of any node, that the channel of that name matches. */
  matching(name: string): readonly ChannelState[] {
    return this.patterns.isEmpty ? NO_CHANNELS : this.patterns.matching(name);
  }
  /** Forgets the record when nothing is in it any more. */
  release(channel: ChannelState): void {
    if (!channel.isEmpty || !this.byName.delete(channel.name)) return;
    if (channel.pattern !== null) this.patterns.delete(channel);
  }
}
