/** The HTTP API's requests about channels and users. Results cover the whole cluster; an incomplete result is a 503 error. */
import type { ResultOf } from '../../api/methods/table.js';
import type { HistoryOutcome, PresenceOutcome } from '../../core/message/message.js';
import { convertOnce } from '../../core/util/shared-value.js';
import type { AppService } from './app-service.js';
import { isCache, isPresence, isUserChannel } from './channels.js';
import type { RemoteCount } from './connection-counts.js';
import { tagsOf, textOf } from './events.js';
import { CODES } from './frames.js';
import { check, HttpError } from './http-error.js';
import { noResponse } from './subscriber-counts.js';

/** The number of channels to request from each node at a time. */
const PAGE_SIZE = 10_000;
/** The number of channels whose attributes are read concurrently. */
const CONCURRENCY = 100;

const ATTRIBUTES = {
  user_count: { appliesTo: isPresence, kind: 'presence channels', read: userCount },
  subscription_count: {
    appliesTo: () => true,
    kind: 'all channels',
    read: (service: AppService, name: string) => service.countSubscribers(name),
  },
  cache: { appliesTo: isCache, kind: 'cache channels', read: cachedEvent },
};
export type Attribute = keyof typeof ATTRIBUTES;

/** Parses the comma-separated `info` parameter. */
export function parseInfo(info: string | null | undefined): Attribute[] {
  const names = (info ?? '').split(',').map((name) => name.trim());
  const unknown = names.find((name) => name !== '' && !Object.hasOwn(ATTRIBUTES, name));
  if (unknown === undefined) return [...new Set(names)].filter((name) => name !== '') as Attribute[];
  const known = Object.keys(ATTRIBUTES).join(', ');
  throw new HttpError(400, `info: unknown attribute ${JSON.stringify(unknown.slice(0, 64))}; expected ${known}`);
}

/** Reads those attributes that apply to the channel. */
export async function readAttributes(service: AppService, name: string, wanted: readonly Attribute[]): Promise<object> {
  const entries = wanted
    .filter((attribute) => ATTRIBUTES[attribute].appliesTo(name))
    .map(async (attribute) => [attribute, await ATTRIBUTES[attribute].read(service, name)]);
  return Object.fromEntries(await Promise.all(entries));
}

function requireApplicable(wanted: readonly Attribute[], name: string, hint = ''): void {
  const other = wanted.find((attribute) => !ATTRIBUTES[attribute].appliesTo(name));
  if (other !== undefined) throw new HttpError(400, `info: ${other} applies only to ${ATTRIBUTES[other].kind}${hint}`);
}

export async function getChannel(service: AppService, name: string, query: URLSearchParams): Promise<object> {
  check(service.app.validateChannel(name));
  const wanted = parseInfo(query.get('info'));
  requireApplicable(wanted, name);
  const count = await service.countSubscribers(name);
  return { occupied: count > 0, ...(await attributesWithCount(service, name, wanted, count)) };
}

export async function listChannels(service: AppService, query: URLSearchParams): Promise<object> {
  const { app, node } = service;
  const filter = query.get('filter_by_prefix') ?? '';
  const wanted = parseInfo(query.get('info'));
  requireApplicable(wanted, filter, '; set filter_by_prefix accordingly');
  const counts: (readonly [name: string, subscribers: number])[] = [];
  for (let cursor: string | null = ''; cursor !== null;) {
    const request = { prefix: app.config.channelPrefix + filter, match: '', cursor, limit: PAGE_SIZE };
    const page: ResultOf<'channels.list'> = await new Promise((resolve, reject) =>
      node.backplane.admin['channels.list'](request, resolve, reject),
    );
    const silent = Object.keys(page.matching).filter((nodeId) => page.matching[nodeId] === null);
    if (silent.length > 0) throw noResponse(silent);
    for (const { channel, subscribers } of page.channels) {
      const name = app.nameOf(channel);
      if (name !== null && !isUserChannel(name)) counts.push([name, subscribers]);
    }
    cursor = page.nextCursor;
  }
  const entries: unknown[][] = [];
  for (let i = 0; i < counts.length; i += CONCURRENCY) {
    const batch = counts.slice(i, i + CONCURRENCY);
    const read = batch.map(async ([name, count]) => [name, await attributesWithCount(service, name, wanted, count)]);
    entries.push(...(await Promise.all(read)));
  }
  return { channels: Object.fromEntries(entries) };
}

/** Like `readAttributes`, for a caller that has already counted the subscribers. */
async function attributesWithCount(service: AppService, name: string, wanted: readonly Attribute[], count: number) {
  const others = wanted.filter((attribute) => attribute !== 'subscription_count');
  const attributes = await readAttributes(service, name, others);
  return others.length < wanted.length ? { ...attributes, subscription_count: count } : attributes;
}

/** Reverb's endpoint, which Laravel Pulse polls. */
export async function countConnections({ clients, remoteConnections }: AppService): Promise<object> {
  const { connections, missing } = await new Promise<RemoteCount>((resolve) => remoteConnections.count(resolve));
  if (missing.length > 0) throw new HttpError(503, `node ${missing.join(', ')} did not respond; retry the request`);
  return { connections: clients.size + connections };
}

export async function listUsers(service: AppService, name: string): Promise<object> {
  check(service.app.validateChannel(name));
  if (!isPresence(name)) throw new HttpError(400, 'only presence channels have users');
  return convertOnce(await usersOf(service, name), userList);
}

const userList = (users: ReadonlySet<string>): object => ({ users: [...users].map((id) => ({ id })) });

async function usersOf({ app, node }: AppService, name: string): Promise<ReadonlySet<string>> {
  const list = await new Promise<PresenceOutcome>((resolve) => node.mesh.presence.list(app.toMesh(name), {}, resolve));
  if (!list.ok) throw new HttpError(503, `cannot read the members of ${name} (${list.reason}); retry the request`);
  if (!list.complete) throw new HttpError(503, `${name} has too many members to list (presence.maxListSize)`);
  return convertOnce(list, distinctUsers);
}

function distinctUsers({ members }: Extract<PresenceOutcome, { ok: true }>): ReadonlySet<string> {
  return new Set(members.map(({ user }) => user).filter((user) => user !== ''));
}

async function userCount(service: AppService, name: string): Promise<number> {
  return (await usersOf(service, name)).size;
}

/** The remaining `ttl` is null for a message that was not published through the Pusher API, because its age is unknown. */
async function cachedEvent({ app, node }: AppService, name: string): Promise<object | null> {
  const read = await new Promise<HistoryOutcome>((resolve) =>
    node.mesh.history.read(app.toMesh(name), { limit: 1, reverse: true }, resolve),
  );
  if (!read.ok && read.reason === 'no_history' && read.problem) throw new HttpError(400, read.problem);
  if (!read.ok && read.limited) throw new HttpError(503, read.problem!);
  if (!read.ok) throw new HttpError(503, `cannot read the cache of ${name} (${read.reason}); retry the request`);
  const [message] = read.messages;
  if (message === undefined) return null;
  const ageSeconds = Math.floor((Date.now() - Number(tagsOf(message).pusher_time)) / 1000);
  const ttl = Number.isNaN(ageSeconds) ? null : Math.max(0, app.config.cacheTtlSeconds - ageSeconds);
  return { data: textOf(message.data), ttl };
}

export async function terminateUser({ app, node }: AppService, userId: string): Promise<object> {
  check(app.validateUserId(userId));
  const filter = { client: '', node: '', user: app.connectionUser(userId), channel: '', address: '' };
  const params = { ...filter, code: CODES.unauthorized, reason: 'the app terminated this connection' };
  const { unconfirmed } = await new Promise<ResultOf<'connections.close'>>((resolve, reject) =>
    node.backplane.admin['connections.close'](params, resolve, reject),
  );
  if (unconfirmed.length > 0) throw noResponse(unconfirmed);
  return {};
}
