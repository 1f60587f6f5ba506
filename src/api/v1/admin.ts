/** The methods of version 1 that differ from those of the table only in names and wrapping. */
import type { JsonRequest } from '../dispatcher.js';
import { withFormerNames } from '../former-names.js';
import { excerpt } from '../json.js';
import type { Fields } from '../methods/declaration.js';
import { METHODS, type MethodName, type ResultOf } from '../methods/table.js';
import { clientIdOf, namingFields, translate, type Version1Method, withTypedPayload } from './translation.js';

export interface AdminRoute {
  readonly route: NonNullable<Version1Method['route']>;
  /** The method of the table, if its name differs. */
  readonly to?: MethodName;
  /** Maps a parameter to its name in version 1, or to null if version 1 lacks it. `cursor` is `after` by default. */
  readonly params?: Readonly<Record<string, string | null>>;
  /** Unknown parameters are an error instead of being ignored. */
  readonly isStrict?: true;
  /** The result is this list, without the object around it. */
  readonly list?: string;
  /** The result begins with `"s":true`. */
  readonly confirms?: true;
}

const FIRST_PAGE = { cursor: null };
const ALL_PAGES = { cursor: null, limit: null };
const WITHOUT_CLAIM = { claim: null, value: null };
const isStrict = true;
const confirms = true;

/** Keyed by the name on the WebSocket API. */
export const ADMIN_ROUTES: Readonly<Record<string, AdminRoute>> = {
  nodes: { route: 'GET /v1/nodes', to: 'nodes.list', params: ALL_PAGES, list: 'nodes' },
  links: { route: 'GET /v1/links', to: 'links.list', params: ALL_PAGES, list: 'links' },
  version: { route: 'GET /v1/version' },
  channel: { route: 'GET /v1/channels/*', to: 'channels.get', params: { channel: 'c' } },
  channels: { route: 'GET /v1/channels', to: 'channels.list', params: { withRetained: null } },
  traffic: { route: 'GET /v1/traffic', to: 'channels.traffic', params: FIRST_PAGE, list: 'channels' },
  connections: { route: 'GET /v1/connections', to: 'connections.list', params: { client: 'c' } },
  'connections.close': { route: 'POST /v1/connections/close', params: { client: 'c' }, isStrict },
  'tokens.revoke': { route: 'POST /v1/tokens/revoke', params: WITHOUT_CLAIM, isStrict },
  'tokens.restore': { route: 'POST /v1/tokens/restore', params: WITHOUT_CLAIM, isStrict },
  'tokens.revocations': { route: 'GET /v1/tokens/revocations' },
  refusals: { route: 'GET /v1/refusals', to: 'refusals.list', params: FIRST_PAGE },
  'trace.start': {
    route: 'POST /v1/trace/start',
    to: 'traces.start',
    params: { durationSeconds: 'seconds' },
    isStrict,
  },
  'trace.read': { route: 'POST /v1/trace/read', to: 'traces.read', isStrict },
  'trace.stop': { route: 'POST /v1/trace/stop', to: 'traces.stop', isStrict },
  scripts: { route: 'GET /v1/scripts', to: 'scripts.list', params: ALL_PAGES, list: 'scripts' },
  queues: { route: 'GET /v1/queues', to: 'queues.list', params: ALL_PAGES, list: 'queues' },
  events: { route: 'GET /v1/events', to: 'events.list', params: FIRST_PAGE, list: 'events' },
  storage: { route: 'GET /v1/storage', to: 'storage.status', params: ALL_PAGES, list: 'nodes' },
  'storage.channels': { route: 'GET /v1/storage/channels' },
  'storage.backup': { route: 'POST /v1/storage/backup', isStrict },
  'storage.backup.read': { route: 'POST /v1/storage/backup/read' },
  'storage.remove': { route: 'POST /v1/storage/remove', confirms },
  'storage.forget': { route: 'POST /v1/storage/forget', confirms },
  'consumers.pull': { route: 'POST /v1/consumers/pull', isStrict },
  'consumers.ack': { route: 'POST /v1/consumers/ack', isStrict, confirms },
  'consumers.release': { route: 'POST /v1/consumers/release', isStrict, confirms },
  'consumers.extend': { route: 'POST /v1/consumers/extend', isStrict, confirms },
  'consumers.acknowledged': { route: 'GET /v1/consumers/acknowledged' },
  consumers: { route: 'GET /v1/consumers', to: 'consumers.list' },
  'consumers.reset': { route: 'POST /v1/consumers/reset', isStrict },
  'consumers.delete': { route: 'POST /v1/consumers/delete', isStrict },
};

/** Maps each parameter that version 1 offers from its name in the table to its name in version 1. */
export function parameterNames(to: MethodName, { params }: AdminRoute): Readonly<Record<string, string>> {
  const renamed: Readonly<Record<string, string | null>> = { cursor: 'after', ...params };
  const offered = Object.keys(METHODS[to].params.shape).filter((field) => renamed[field] !== null);
  return Object.fromEntries(offered.map((field) => [field, renamed[field] ?? field]));
}

function paramsOf(request: JsonRequest, names: Readonly<Record<string, string>>, isStrict = false): Fields | string {
  const { params } = request;
  const known = Object.values(names);
  const unknown = isStrict
    ? Object.keys(params).find((name) => params[name] !== null && !known.includes(name))
    : undefined;
  if (unknown !== undefined) return `unknown parameter ${excerpt(unknown)}; expected one of ${known.join(', ')}`;
  const read = (field: string, name: string): unknown =>
    field === 'client' || (field === 'cursor' && 'client' in names) ? clientIdOf(request, name) : params[name];
  return Object.fromEntries(Object.entries(names).map(([field, name]) => [field, read(field, name)]));
}

function resultOf(to: MethodName, { list, confirms }: AdminRoute, result: unknown, params: unknown): unknown {
  if (to === 'consumers.pull') {
    const pulled = result as ResultOf<'consumers.pull'>;
    return { ...pulled, messages: pulled.messages.map(withTypedPayload) };
  }
  const renamed = withFormerNames(to, result as never) as Fields;
  if (list !== undefined) return renamed[list];
  // A caller that does not use leases gets the response from before they existed.
  const refused = (params as Fields).leases === undefined ? undefined : renamed.refused;
  return confirms ? { s: true, ...renamed, refused } : renamed;
}

export const ADMIN_METHODS: readonly Version1Method[] = Object.entries(ADMIN_ROUTES).map(([name, admin]) => {
  const to = admin.to ?? (name as MethodName);
  const names = parameterNames(to, admin);
  const inQuery = Object.entries(names).filter(([, former]) => former !== 'c' || !admin.route.includes('*'));
  return translate(to, {
    name,
    route: admin.route,
    query: Object.fromEntries(inQuery.map(([field, former]) => [former, field])),
    params: (request) => paramsOf(request, names, admin.isStrict),
    overrides: admin.params === ALL_PAGES ? { limit: Number.MAX_SAFE_INTEGER } : undefined,
    result: (result, params) => JSON.stringify(resultOf(to, admin, result, params)),
    error: namingFields(names),
  });
});
