/**
 * The reference for one map: its content at every position that any leader has written. The positions form a tree, because
 * a leader's uncommitted entries can be lost, and each side of a partition continues a map in memory.
 */
import type { MapRule, MapVerdict, MapWrite } from '../../core/message/map.js';
import type { Position } from '../../core/message/message.js';

export interface Value {
  /** Identifies the write. It is also the start of the payload. */
  readonly id: number;
  readonly bytes: number;
  readonly headers: string;
  readonly version: string;
  readonly versionEpoch: string;
  readonly writtenAt: number;
}

/** Never modified. A revision that changes nothing shares the content of its parent. */
export type Content = ReadonlyMap<string, Value>;

/** One entry of the log, and the map after it. */
export interface Revision {
  readonly parent: Revision | null;
  readonly depth: number;
  readonly content: Content;
  readonly op: 'set' | 'remove' | 'clear' | 'snapshot';
  readonly key: string;
  /** The idempotency key, or the writer's instance ID and sequence number. An entry of the leader itself has neither. */
  readonly writer: { readonly key: string; readonly by: number; readonly seq: number };
  /** The process that appended the entry. */
  readonly leader?: Process;
  /** The order of events in the run, and the virtual time. */
  readonly moment: number;
  readonly time: number;
}

export interface Process {
  /** Infinity unless the process has crashed. */
  readonly crashedAt: number;
}

/** The map before its first entry. */
export const ORIGIN: Revision = {
  parent: null,
  depth: 0,
  content: new Map(),
  op: 'snapshot',
  key: '',
  writer: { key: '', by: 0, seq: 0 },
  moment: 0,
  time: 0,
};

export class Reference {
  private readonly byPosition = new Map<string, Revision>();

  at({ epoch, offset }: Position): Revision | undefined {
    return offset === 0 ? ORIGIN : this.byPosition.get(`${epoch}:${offset}`);
  }

  place({ epoch, offset }: Position, revision: Revision): void {
    this.byPosition.set(`${epoch}:${offset}`, revision);
  }

  revisions(): Revision[] {
    return [...this.byPosition.values()];
  }
}

/** Returns true if `later` is `earlier` or continues it. */
export function includes(later: Revision, earlier: Revision): boolean {
  let revision = later;
  while (revision.depth > earlier.depth) revision = revision.parent!;
  return revision === earlier;
}

/** Returns why docs/maps.md says that the write changes nothing, or null. The limits in bytes are not modeled. */
export function verdictOn(content: Content, write: MapWrite, { maxKeys }: MapRule): MapVerdict | null {
  if (write.op === 'clear') return null;
  const old = content.get(write.key);
  if (old === undefined && write.ifUnchangedSince !== undefined) return 'key_not_found';
  if (write.op === 'remove') return old === undefined ? 'key_not_found' : null;
  if (old === undefined && write.only === 'exists') return 'key_not_found';
  if (old === undefined) return content.size >= maxKeys ? 'too_many_keys' : null;
  const isSameEpoch = !write.versionEpoch || write.versionEpoch === old.versionEpoch;
  if (write.version !== undefined && isSameEpoch && write.version <= BigInt(old.version)) return 'version';
  return write.only === 'new' ? 'key_exists' : null;
}

export const idOf = (data: Uint8Array): number => new DataView(data.buffer, data.byteOffset).getUint32(0);

/** Formats keys and their values so that equal maps give equal strings. */
export function describe(values: Iterable<readonly [string, Omit<Value, 'writtenAt'>]>): string {
  const parts = Array.from(values, ([key, { id, bytes, headers, version, versionEpoch }]) => {
    return `${key}=w${id}(${[bytes, headers, version, versionEpoch].filter((field) => field !== '')})`;
  });
  return `{${parts.sort().join(' ')}}`;
}
