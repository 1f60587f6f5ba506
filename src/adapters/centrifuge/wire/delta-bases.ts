/**
 * The payloads that delta subscribers received last. Subscribers hold only a key, so the process keeps one copy of each payload
 * and can discard the oldest. A subscriber whose base is gone receives its next publication in full.
 */
import { createHash } from 'node:crypto';
import { LinkedMap } from '../../../core/util/linked-map.js';

/** Larger payloads are sent in full, because computing a delta blocks the event loop. */
export const MAX_DELTA_BYTES = 262_144;
/** The memory of an entry apart from its payload, rounded up to limit the number of entries. */
const ENTRY_BYTES = 1024;

export class DeltaBases {
  /** Oldest first. */
  private readonly payloads = new LinkedMap<string, Uint8Array>();
  private bytes = 0;

  constructor(private readonly maxBytes: number) {}

  get(key: string): Uint8Array | undefined {
    return this.payloads.get(key);
  }

  /** Stores a copy of the payload and returns its key. Returns an empty string if the payload is too large. */
  add(scope: string, payload: Uint8Array): string {
    if (payload.length > MAX_DELTA_BYTES) return '';
    const key = createHash('sha256').update(`${scope}\n`).update(payload).digest('base64');
    if (this.payloads.has(key)) return key;
    this.payloads.set(key, new Uint8Array(payload));
    this.bytes += payload.length + ENTRY_BYTES;
    while (this.bytes > this.maxBytes) this.delete(this.payloads.oldest!.key);
    return key;
  }

  delete(key: string): void {
    const payload = this.payloads.get(key);
    if (payload === undefined) return;
    this.payloads.delete(key);
    this.bytes -= payload.length + ENTRY_BYTES;
  }
}
