/**
 * Orders waiting work. Users get equal shares of the operations (start-time fair queueing), the channels of one user take
 * turns, and the items of one user and channel stay in order.
 */
import { MapQueue } from '../core/util/map-queue.js';

/** Items that omit a field share one queue. */
export interface Source {
  readonly user?: string | symbol;
  readonly channel?: string;
}

interface ChannelQueue<Item> {
  /** The items and their arrival times, oldest first. */
  readonly items: MapQueue<Item, number>;
  bytes: number;
  /** The time of the channel's last turn, or else of its first item. */
  turnAt: number;
}

interface UserQueue<Item> {
  /** In the order of their next turns. */
  readonly channels: MapQueue<Source['channel'], ChannelQueue<Item>>;
  bytes: number;
  /** A virtual time that advances with each operation. The user with the lowest one is next. */
  served: number;
}

/** The work that is ahead of a new item. */
export interface Backlog {
  readonly channelItems: number;
  readonly channelBytes: number;
  readonly userBytes: number;
  /** How long the channel's oldest item has waited, or the user's next channel for its turn if that is longer. */
  readonly waitedMs: number;
}

/** The approximate memory of an item, apart from its request. */
const ITEM_BYTES = 1024;

interface Sized {
  readonly bytes: number | null;
}

const memoryOf = ({ bytes }: Sized): number => (bytes === null ? 0 : bytes + ITEM_BYTES);

export class FairQueue<Item extends Source & Sized> {
  size = 0;
  bytes = 0;
  private readonly users = new Map<Source['user'], UserQueue<Item>>();
  private served = 0;

  constructor(private readonly now: () => number) {}

  add(item: Item): void {
    const user: UserQueue<Item> = this.users.get(item.user) ?? {
      channels: new MapQueue(),
      bytes: 0,
      served: this.served,
    };
    const channel = user.channels.get(item.channel) ?? { items: new MapQueue(), bytes: 0, turnAt: this.now() };
    this.users.set(item.user, user);
    user.channels.set(item.channel, channel);
    channel.items.set(item, this.now());
    this.size++;
    for (const total of [this, user, channel]) total.bytes += memoryOf(item);
  }

  delete(item: Item): void {
    const user = this.users.get(item.user);
    const channel = user?.channels.get(item.channel);
    if (user === undefined || !channel?.items.delete(item)) return;
    this.size--;
    for (const total of [this, user, channel]) total.bytes -= memoryOf(item);
    if (channel.items.size === 0) user.channels.delete(item.channel);
    if (user.channels.size === 0) this.users.delete(item.user);
  }

  backlogOf(source: Source): Backlog {
    const now = this.now();
    const user = this.users.get(source.user);
    const channel = user?.channels.get(source.channel);
    const oldest = channel?.items.first()?.[1] ?? now;
    const next = user?.channels.first()?.[1];
    return {
      channelItems: channel?.items.size ?? 0,
      channelBytes: channel?.bytes ?? 0,
      userBytes: user?.bytes ?? 0,
      waitedMs: now - Math.min(oldest, next?.turnAt ?? now),
    };
  }

  /**
   * Removes the next item whose channel has room and passes it to `start`, which returns the number of operations that it
   * began. Returns false if there is no such item.
   */
  startNext(hasRoom: (channel: Source['channel']) => boolean, start: (item: Item) => number): boolean {
    for (const user of [...this.users.values()].sort((a, b) => a.served - b.served)) {
      const item = this.nextOf(user, hasRoom);
      if (item === undefined) continue;
      this.delete(item);
      // A user who had no room has not saved up a share.
      this.served = Math.max(this.served, user.served);
      user.served = this.served + Math.max(1, start(item));
      return true;
    }
    return false;
  }

  /** A channel without room loses its turn. */
  private nextOf({ channels }: UserQueue<Item>, hasRoom: (channel: Source['channel']) => boolean): Item | undefined {
    for (let left = channels.size; left > 0; left--) {
      const [name, channel] = channels.first()!;
      channels.delete(name);
      channels.set(name, channel);
      channel.turnAt = this.now();
      if (hasRoom(name)) return channel.items.first()![0];
    }
    return undefined;
  }
}
