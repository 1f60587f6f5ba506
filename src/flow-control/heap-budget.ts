/**
 * Node-wide limits for JavaScript objects that clients and backends make a node retain. Such objects can be 20 times larger
 * than the input that they were decoded from, and the process aborts if they fill the V8 heap.
 */

import { HEAP_SHARES } from '../core/heap-shares.js';
import { recordDrop } from '../core/monitoring/drop-reasons.js';
import type { Log, Meter } from '../core/ports.js';

/** The budgets of one node. docs/reference/limits.md lists what each of them covers. */
export interface HeapBudgets {
  /** Tags filters, Redis patterns and the member lists of presence watches, which last as long as their subscription. */
  readonly filters: HeapBudget;
  /** Decoded requests that wait to be completed, and the results that a batch collects. */
  readonly requests: HeapBudget;
}

type Reporter = { readonly log: Log; readonly meter: Pick<Meter, 'count'> };

export const FILTERS_FULL = 'subscription filters on this node have reached their memory limit (1/16 of the V8 heap)';
export const REQUESTS_FULL = 'waiting requests on this node have reached their memory limit (1/8 of the V8 heap)';

/** A request below this size is not counted, so that ordinary clients are served even if the budget is exhausted. */
export const SMALL_REQUEST_BYTES = 8192;

export function createHeapBudgets(heapBytes = Number.POSITIVE_INFINITY, reporter?: Reporter): HeapBudgets {
  return {
    filters: new HeapBudget(
      heapBytes * HEAP_SHARES.filters,
      () => reporter && recordDrop(reporter, 'filter_memory', {}),
    ),
    requests: new HeapBudget(
      heapBytes * HEAP_SHARES.requests,
      () => reporter && recordDrop(reporter, 'request_memory', {}),
    ),
  };
}

export class HeapBudget {
  usedBytes = 0;

  constructor(
    readonly maxBytes: number,
    private readonly onRefused: () => void,
  ) {}

  /** Returns null, and records a drop, if the bytes do not fit. */
  reserve(bytes: number): Reservation | null {
    const reservation = new Reservation(this);
    return reservation.grow(bytes) ? reservation : null;
  }

  /** Reserves memory that the caller can do without. Returns null if that would fill more than half of the budget. */
  reserveSpare(bytes: number): Reservation | null {
    return this.usedBytes + bytes <= this.maxBytes / 2 ? this.reserve(bytes) : null;
  }

  /** Returns false, and records a drop, if the bytes do not fit. */
  take(bytes: number): boolean {
    const fits = bytes === 0 || this.usedBytes + bytes <= this.maxBytes;
    if (fits) this.usedBytes += bytes;
    else this.onRefused();
    return fits;
  }
}

/** A part of a budget. It is returned when its creator, and everyone who has called `retain`, has called `release`. */
export class Reservation {
  private bytes = 0;
  private holders = 1;

  constructor(private readonly budget: HeapBudget) {}

  get isHeld(): boolean {
    return this.holders > 0;
  }

  grow(bytes: number): boolean {
    if (!this.budget.take(bytes)) return false;
    this.bytes += bytes;
    return true;
  }

  retain(): this {
    this.holders++;
    return this;
  }

  release(): void {
    if (--this.holders === 0) this.budget.usedBytes -= this.bytes;
  }
}

const OBJECT_BYTES = 64;
const STRING_BYTES = 24;
const SLOT_BYTES = 16;

/** Estimates the memory of a decoded value. The value must have no cycles and a limited depth. */
export function heapBytesOf(value: unknown): number {
  if (typeof value === 'string') return STRING_BYTES + 2 * value.length;
  if (typeof value !== 'object' || value === null) return 0;
  if (value instanceof Uint8Array) return 2 * OBJECT_BYTES + value.length;
  let bytes = OBJECT_BYTES;
  if (Array.isArray(value) || value instanceof Map) for (const item of value) bytes += SLOT_BYTES + heapBytesOf(item);
  else for (const key in value) bytes += SLOT_BYTES + key.length + heapBytesOf(value[key as never]);
  return bytes;
}
