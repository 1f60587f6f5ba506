/** Limits the revocations to a number that fits into this node's heap. A stored revocation is never dropped. */
import { heapBytes } from '../settings/mesh-settings.js';

/** A record takes about 230 bytes, and saving or loading the list makes several temporary copies of it. */
const HEAP_BYTES_PER_RECORD = 1024;

export const revocationCapacity = (): number => Math.floor(heapBytes() / HEAP_BYTES_PER_RECORD);
