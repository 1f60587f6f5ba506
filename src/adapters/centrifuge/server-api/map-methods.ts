/** The map methods of Centrifugo's server API. */
import { PUBLISHERS, READERS } from '../../../api/auth/authenticator.js';
import { validateChannelName } from '../../../core/channels/channel-name.js';
import { formatPosition } from '../../../core/history/log/position.js';
import type { MapEntry, MapQuery, MapSet, MapState, MapWrite } from '../../../core/message/map.js';
import { convertOnce } from '../../../core/util/shared-value.js';
import { badRequest, notAvailable } from '../codes.js';
import { mapError } from '../maps.js';
import type { Fields } from '../wire/frames.js';
import { entryFields } from '../wire/map-state.js';
import { Payload } from '../wire/payload.js';
import { sinceOf } from '../wire/publication.js';
import type { ServerDeps } from './deps.js';
import { type Done, ofChannel, payloadOf, type Request, type ServerMethod } from './request.js';

const KEY_MODES = new Map<string, MapSet['only']>([
  ['', undefined],
  ['if_new', 'new'],
  ['if_exists', 'exists'],
]);

const writing = { roles: PUBLISHERS, channels: ofChannel };
const reading = { roles: READERS, channels: ofChannel };

export const MAP_METHODS: Readonly<Record<string, ServerMethod>> = {
  map_publish: {
    ...writing,
    auditedAs: false,
    shape: {
      channel: 'text',
      key: 'text',
      data: 'payload',
      b64data: 'text',
      tags: 'texts',
      idempotency_key: 'text',
      // The flag only permits deltas, and map subscribers never negotiate them.
      delta: 'flag',
      version: 'uint64',
      version_epoch: 'text',
      key_mode: 'text',
      if_unchanged_since: 'position',
      score: 'number',
      stream_data: 'payload',
      b64stream_data: 'text',
    },
    unsupported: ['score', 'stream_data', 'b64stream_data'],
    run: publish,
  },
  map_remove: {
    ...writing,
    auditedAs: false,
    shape: { channel: 'text', key: 'text', idempotency_key: 'text', if_unchanged_since: 'position' },
    run: (mesh, request, done) => write(mesh, request.channel, { op: 'remove', ...keyFields(request) }, done),
  },
  map_clear: {
    ...writing,
    auditedAs: 'map.clear',
    shape: { channel: 'text' },
    run: (mesh, { channel }, done) => write(mesh, channel, { op: 'clear' }, (error) => done(error, {})),
  },
  map_read_state: {
    ...reading,
    auditedAs: false,
    shape: {
      channel: 'text',
      key: 'text',
      cursor: 'text',
      limit: 'number',
      asc: 'flag',
      revision_offset: 'count',
      revision_epoch: 'text',
    },
    unsupported: ['asc', 'revision_offset', 'revision_epoch'],
    run(mesh, request, done) {
      const { channel, key, limit } = request;
      const query = key === '' ? { countOnly: limit === 0 } : { key };
      const format = `centrifuge ${limit} ${request.cursor}`;
      read(mesh, channel, query, done, (found) => convertOnce(found, () => pageOf(found, request), format));
    },
  },
  map_stats: {
    ...reading,
    auditedAs: false,
    shape: { channel: 'text' },
    run: (mesh, { channel }, done) =>
      read(mesh, channel, { countOnly: true }, done, ({ state }) => ({ num_keys: state.keys })),
  },
  map_read_stream: {
    ...reading,
    auditedAs: false,
    shape: { channel: 'text' },
    run: (_mesh, _request, done) => done(notAvailable('map_read_stream; subscribe to receive the changes'), {}),
  },
};

const keyFields = ({
  key,
  idempotency_key,
  if_unchanged_since,
}: Request): Pick<MapSet, 'key' | 'idempotencyKey' | 'ifUnchangedSince'> => ({
  key,
  idempotencyKey: idempotency_key || undefined,
  ifUnchangedSince: if_unchanged_since ? formatPosition(sinceOf(if_unchanged_since)) : undefined,
});

function publish(mesh: ServerDeps, request: Request, done: Done): void {
  const payload = payloadOf(request);
  if (!(payload instanceof Payload)) return done(payload, {});
  if (!KEY_MODES.has(request.key_mode)) return done(badRequest('key_mode must be if_new, if_exists or empty'), {});
  const set: MapSet = {
    op: 'set',
    ...keyFields(request),
    data: payload.data,
    binary: payload.binary,
    metadata: { tags: request.tags },
    only: KEY_MODES.get(request.key_mode),
    version: request.version || undefined,
    versionEpoch: request.version_epoch,
  };
  write(mesh, request.channel, set, done);
}

function write(mesh: ServerDeps, channel: string, change: MapWrite, done: Done): void {
  const problem = validateChannelName(channel);
  if (problem !== null) return done(badRequest(problem), {});
  mesh.maps.write(channel, change, (outcome) => {
    if (!outcome.ok) return done(mapError(outcome), {});
    const { position, suppressed } = outcome;
    const suppress_reason = suppressed === 'duplicate' ? 'idempotency' : suppressed;
    done(null, suppress_reason === null ? { ...position } : { ...position, suppressed: true, suppress_reason });
  });
}

type Found = { readonly state: MapState };

function read(mesh: ServerDeps, channel: string, query: MapQuery, done: Done, of: (found: Found) => Fields): void {
  const problem = validateChannelName(channel);
  if (problem !== null) return done(badRequest(problem), {});
  mesh.maps.read(channel, query, (outcome) => (outcome.ok ? done(null, of(outcome)) : done(mapError(outcome), {})));
}

/** Pages are sorted by key, and the cursor is the last key of the previous page. A negative limit selects all entries. */
function pageOf(found: Found, { key, cursor, limit }: Request): Fields {
  const { entries, position } = found.state;
  const rest = key === '' ? convertOnce(found, sortedByKey).filter((entry) => entry.key > cursor) : entries;
  const page = limit > 0 ? rest.slice(0, limit) : rest;
  const now = Date.now();
  return {
    entries: page.map((entry) => ({ ...entryFields(entry), info: undefined, time: Math.round(now - entry.ageMs) })),
    ...position,
    cursor: page.length < rest.length ? page.at(-1)?.key : undefined,
  };
}

const sortedByKey = ({ state }: Found): MapEntry[] => state.entries.toSorted((a, b) => (a.key < b.key ? -1 : 1));
