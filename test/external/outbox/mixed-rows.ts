/** Seeded rows of all kinds, with the effects that they have if each is applied alone and in order. */
import type { SeededRandom } from '../../../src/sim/world/random.js';

export const CHANNELS = ['room.a', 'room.b', 'room.c'];
export const MAPS = ['board.a', 'board.b'];
/** The rows use more keys than this, so some of them fail. */
const MAX_KEYS = 12;
const KEYS = 16;
export const HISTORY = [
  { channels: ['room.*'], size: 10_000, ttlSeconds: 3600, durable: true },
  { channels: ['board.*'], size: 10_000, durable: true, map: { maxKeys: MAX_KEYS } },
];

export class MixedRows {
  /** The messages of each channel, and the changes of each map as `key=value` or `key removed`. */
  readonly events = Object.fromEntries([...CHANNELS, ...MAPS].map((name) => [name, []]));
  readonly maps = new Map(MAPS.map((name) => [name, new Map<string, string>()]));
  readonly failedIds: number[] = [];
  readonly revokedUsers: string[] = [];
  private id = 0;

  constructor(private readonly random: SeededRandom) {}

  draw(count: number): { method: string; payload: object }[] {
    const rows = [];
    while (rows.length < count) {
      if (this.random.chance(0.015)) for (let i = this.random.integer(1, 5); i > 0; i--) rows.push(this.barrier());
      else rows.push(this.random.chance(0.5) ? this.message() : this.mapWrite());
    }
    return rows;
  }

  private barrier() {
    const user = `user-${++this.id}`;
    if (this.random.chance(0.3)) return { method: 'connections.close', payload: { user } };
    this.revokedUsers.push(user);
    return { method: 'tokens.revoke', payload: { user } };
  }

  private message() {
    const { random } = this;
    const data = `m${++this.id}`;
    const channels = random.shuffle([...CHANNELS]).slice(0, random.integer(1, 3));
    const isBroadcast = channels.length > 1 || random.chance(0.1);
    // The first fault fails at the leader or only in a broadcast, and the second makes the node refuse the whole batch.
    const fault = random.chance(0.04) ? random.pick([{ ifPosition: 'other-1:1' }, { unknown: 1 }]) : null;
    const hasMap = fault === null && isBroadcast && random.chance(0.02);
    if (fault !== null || hasMap) this.failedIds.push(this.id);
    if (fault === null) for (const channel of channels) this.events[channel].push(data);
    const target = isBroadcast ? { channels: hasMap ? [MAPS[0], ...channels] : channels } : { channel: channels[0] };
    return { method: isBroadcast ? 'broadcast' : 'publish', payload: { ...target, data, ...fault } };
  }

  private mapWrite() {
    const { random } = this;
    const data = `v${++this.id}`;
    const [channel, key] = [random.pick(MAPS), `k${random.below(KEYS)}`];
    const map = this.maps.get(channel);
    // A suppressed write does not record such a key, so only the relay can keep a retry from applying it.
    const common = { channel, key, idempotencyKey: random.chance(0.5) ? `own-${this.id}` : undefined };
    if (random.chance(0.2)) {
      if (map.delete(key)) this.events[channel].push(`${key} removed`);
      return { method: 'map.remove', payload: common };
    }
    const only = random.chance(0.2) ? random.pick(['new', 'exists']) : undefined;
    const isSuppressed = only === (map.has(key) ? 'new' : 'exists');
    if (!isSuppressed && !map.has(key) && map.size === MAX_KEYS) this.failedIds.push(this.id);
    else if (!isSuppressed) {
      map.set(key, data);
      this.events[channel].push(`${key}=${data}`);
    }
    return { method: 'map.set', payload: { ...common, data, only } };
  }
}
