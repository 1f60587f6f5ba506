/**
 * The maps that this node has last read for subscribers. The next read names the known position, and the leader then sends
 * only the offset of each entry that was written up to there.
 */
import type { MapEntry, MapState } from '../../message/map.js';
import { LinkedMap } from '../../util/linked-map.js';
import type { StateResponse } from './state-request.js';

const MAX_BYTES = 4_194_304;
const MAX_SIZES = 4096;
/** The approximate memory of a state and of each entry, in addition to the size of the map. */
const OVERHEAD_BYTES = 256;

const bytesOf = ({ bytes, keys }: MapState): number => bytes + OVERHEAD_BYTES * (keys + 1);

export class KnownStates {
  /** Least recently read first. */
  private readonly states = new LinkedMap<string, MapState>();
  private bytes = 0;
  /** A size outlasts its state, because the maps that do not fit in `states` are those whose estimate matters most. */
  private readonly sizes = new LinkedMap<string, number>(MAX_SIZES);

  get(channel: string): MapState | undefined {
    return this.states.get(channel);
  }

  /** Returns the size of the map at its last read, as an estimate of the next reply. */
  sizeOf(channel: string): number | undefined {
    return this.sizes.get(channel);
  }

  /**
   * Returns the whole map for a response to a read after `known`, and remembers it. The entries from `known` are the same
   * objects, with their earlier ages. Returns null if the response names an entry that `known` lacks.
   */
  complete(channel: string, known: MapState | undefined, { state, keptOffsets = [] }: StateResponse): MapState | null {
    const entries: MapEntry[] = [];
    for (const entry of known?.entries ?? []) if (entry.offset === keptOffsets[entries.length]) entries.push(entry);
    if (entries.length < keptOffsets.length) {
      this.delete(channel);
      return null;
    }
    // Payloads are views of larger buffers. Copy them, because otherwise each entry could keep a different response in
    // memory, and a small map could keep a large batch.
    const copies = entries.length > 0 || (state.entries[0]?.data.buffer.byteLength ?? 0) > 2 * bytesOf(state);
    for (const entry of state.entries) entries.push(copies ? { ...entry, data: new Uint8Array(entry.data) } : entry);
    const whole = { ...state, entries };
    this.sizes.set(channel, whole.bytes);
    if (bytesOf(whole) <= MAX_BYTES) this.add(channel, whole);
    else this.delete(channel);
    return whole;
  }

  private add(channel: string, state: MapState): void {
    const before = this.states.get(channel);
    this.states.set(channel, state);
    this.bytes += bytesOf(state) - (before === undefined ? 0 : bytesOf(before));
    while (this.bytes > MAX_BYTES) this.delete(this.states.oldest!.key);
  }

  private delete(channel: string): void {
    const state = this.states.get(channel);
    if (state !== undefined) this.bytes -= bytesOf(state);
    this.states.delete(channel);
  }
}
