/** The base of a workload that publishes to one channel and creates no subscribers. */
import type { Message } from '../../core/message/message.js';
import type { ChannelSubscribers, Delivered } from '../../core/ports.js';
import type { SimNode } from '../world/sim-node.js';
import type { OtherLoad } from './workload.js';

export abstract class SingleChannelLoad implements OtherLoad {
  stopped = false;

  constructor(private readonly channel: string) {}

  abstract begin(): void;

  has(channel: string): boolean {
    return channel === this.channel;
  }

  /** Only the pattern subscribers of other workloads receive these messages. */
  deliver(_node: SimNode, _message: Message, { subscribers }: ChannelSubscribers): Delivered {
    return { success: subscribers.size, fail: 0 };
  }

  drain(): void {}
  end(): void {}
  subscribersOf(): [] {
    return [];
  }
}
