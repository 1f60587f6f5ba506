/** The entries of a map in a subscribe result. The subscribes of one tick share a state, so it is encoded once per format. */
import type { MapEntry, MapState } from '../../../core/map.js';
import type { TagsFilter } from '../tags-filter.js';
import { EncodedList, type Fields } from './frames.js';
import { jsonOf, Payload } from './payload.js';
import { writePublication } from './protobuf.js';
import { fieldsOf, membersOf } from './publication.js';

const shared = new WeakMap<MapState, EncodedList>();

export function stateOf(state: MapState, filter: TagsFilter | null): EncodedList {
  if (filter !== null) return listOf(state.entries.filter(filter));
  const list = shared.get(state) ?? listOf(state.entries);
  shared.set(state, list);
  return list;
}

function listOf(entries: readonly MapEntry[]): EncodedList {
  return new EncodedList(
    () => `[${entries.map(entryJson).join(',')}]`,
    () => entries.map((entry) => writePublication(entryFields(entry))),
  );
}

export function entryFields({ key, data, binary, headers, offset }: MapEntry): Fields {
  return { key, data: new Payload(data, binary), offset, ...fieldsOf(headers) };
}

/** Returns the same JSON as `entryFields` would give, without parsing the headers. */
function entryJson({ key, data, binary, headers, offset }: MapEntry): string {
  return `{"key":${JSON.stringify(key)},"data":${jsonOf(data, binary)},"offset":${offset}${membersOf(headers)}}`;
}
