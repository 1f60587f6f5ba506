/** Separates a publish into the entry to store and the instructions for the leader, which travel in its headers. */

import type { Append, StoredEntry } from '../../frames/history.js';
import { decodeCondition } from '../../message/condition-headers.js';
import { decodeErasure } from '../../message/erasure.js';
import { isMapWrite } from '../../message/map-headers.js';

export interface Write {
  readonly entry: StoredEntry;
  /** The position at which the log must end, for a conditional publish. */
  readonly condition: { readonly position: string } | null;
  /** The positions of the messages that the publish erases. */
  readonly erasure: { readonly positions: readonly string[] } | null;
  readonly isToMap: boolean;
}

/** `by` is the instance ID of the publishing node. Together with `seq`, it identifies an entry that has no idempotency key. */
export function decodeWrite(request: Pick<Append, 'key' | 'seq' | 'binary' | 'data' | 'headers'>, by: number): Write {
  const { key, seq, binary, data } = request;
  const erasure = decodeErasure(request.headers);
  const condition = decodeCondition((erasure ?? request).headers);
  const { headers } = condition ?? erasure ?? request;
  const entry =
    key === ''
      ? { key, by, seq, binary, data, ageMs: 0, headers }
      : { key, by: 0, seq: 0, binary, data, ageMs: 0, headers };
  return { entry, condition, erasure, isToMap: isMapWrite(request.headers) };
}
