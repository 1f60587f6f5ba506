/**
 * The queue of membership updates to disseminate (SWIM section 4.1). It holds only the newest record of each node. Each
 * update is retransmitted a logarithmic number of times, and updates with the fewest transmissions are sent first.
 */
import { utf8Length } from '../channels/channel-name.js';
import type { MemberRecord } from '../frames/index.js';

interface Broadcast {
  readonly record: MemberRecord;
  readonly bytes: number;
  /** The number of transmissions so far. */
  transmits: number;
}

/** The maximum encoded size of a record's numbers, tags and lengths. */
const RECORD_OVERHEAD = 48;

export class GossipQueue {
  /** The updates in insertion order. `take` sorts them by transmission count. */
  private broadcasts = new Map<string, Broadcast>();

  get size(): number {
    return this.broadcasts.size;
  }

  /** Queues an update, replacing any earlier update for the same node. */
  add(record: MemberRecord): void {
    this.broadcasts.delete(record.nodeId);
    this.broadcasts.set(record.nodeId, { record, bytes: recordBytes(record), transmits: 0 });
  }

  /**
   * Returns up to `maxBytes` of updates to piggyback on a frame, but at least one. Prefers the least transmitted
   * updates, then the newest. An update is removed after `limit` transmissions.
   */
  take(maxBytes: number, limit: number): MemberRecord[] {
    if (this.broadcasts.size === 0) return [];
    const order = [...this.broadcasts.values()].reverse().sort((a, b) => a.transmits - b.transmits);
    const taken: MemberRecord[] = [];
    let remainingBytes = maxBytes;
    for (const entry of order) {
      if (entry.bytes > remainingBytes && taken.length > 0) continue;
      remainingBytes -= entry.bytes;
      taken.push(entry.record);
      entry.transmits += 1;
      if (entry.transmits >= limit) this.broadcasts.delete(entry.record.nodeId);
    }
    return taken;
  }
}

/** Returns the retransmit limit for a mesh of the given size. */
export function retransmits(multiplier: number, members: number): number {
  return Math.ceil(multiplier * Math.log10(members + 1));
}

function recordBytes(record: MemberRecord): number {
  const { nodeId, address, api, version, accuser, zone } = record;
  const names = utf8Length(nodeId) + utf8Length(address) + utf8Length(api) + utf8Length(zone);
  return RECORD_OVERHEAD + names + version.length + accuser.length + record.configuredRole.length + record.ring.length;
}
