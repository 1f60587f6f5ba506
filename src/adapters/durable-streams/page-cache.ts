/**
 * Encodes a page once for all of its readers, which then share one Buffer. The entries are weak references, so a Buffer lives
 * only as long as a response holds it, and the send buffer limits cover it.
 */
import type { Page } from '../../core/history/streams/requests.js';
import { setBounded } from '../../core/util/bounded-map.js';
import { formatOffset } from './requests.js';

/** Encoding a smaller page is cheaper than looking it up. */
const MIN_CACHED_BYTES = 1024;
const MAX_ENTRIES = 1000;

export class PageCache {
  private readonly encoded = new Map<string, WeakRef<Buffer>>();

  constructor(private readonly encode: (page: Page) => Buffer) {}

  get(name: string, page: Page): Buffer {
    if (page.chunks.reduce((sum, { length }) => sum + length, 0) < MIN_CACHED_BYTES) return this.encode(page);
    // Offsets are never reused, even if the stream is deleted and created again.
    const key = `${name} ${formatOffset(page.from)} ${formatOffset(page.next)}`;
    const cached = this.encoded.get(key)?.deref();
    if (cached !== undefined) return cached;
    const bytes = this.encode(page);
    setBounded(this.encoded, key, new WeakRef(bytes), MAX_ENTRIES);
    return bytes;
  }
}
