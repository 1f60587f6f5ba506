/** One version of a record, as far as it can be read from a damaged database. */
import type { StoredVersion } from '../../../files/leveldb/version.js';
import { isIntactRecord } from '../../../records/records.js';

export interface Version {
  readonly key: Buffer;
  /** LevelDB numbers all writes. It is null if the number is in a damaged block, because no other checksum covers it. */
  readonly sequence: number | null;
  readonly value: Buffer | 'deleted' | 'unreadable';
  /** True if the file has lost versions between the previous one and this one. */
  readonly followsGap: boolean;
}

/** Returns the value if it has the checksum that lumesh appends to each record. */
export function checkedValueOf({ key, value }: StoredVersion): Version['value'] {
  if (value === null) return 'deleted';
  return isIntactRecord(key, value) ? value : 'unreadable';
}
