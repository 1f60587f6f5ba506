/**
 * Finds the past events of a trace's target in one node's records. A publish can enter the cluster at any node, so the search
 * has two rounds: the first finds the target's connections, and the second the publishes to their channels.
 */
import type { TraceTarget } from '../../../api/methods/traces.js';
import { type Pattern, patternOf } from '../../../core/channels/pattern.js';
import type { ObservedClient } from '../../../core/clients/client-observer.js';
import { hostOf } from '../../settings/advertise.js';
import { ELLIPSIS, safeText } from '../client-text.js';
import { describePublish, eventOf } from '../publish-summary.js';
import type { RecordedEvent } from '../trace.js';
import { namedAfter } from '../user-channels.js';
import { describeClient, describeSubscriptions, detailsOf, duration } from '../wording.js';
import { fingerprint, type Overwritten, type Period } from './record-table.js';
import { type ClosedConnection, type Records, readConnection, readFailure, readPublish } from './records.js';

/** Maximum number of events in each list of a result. */
export const MAX_EVENTS = 100;
/** Maximum number of channels, and of hosts, that the second round searches for. */
export const MAX_LEADS = 100;

/** The subscriptions and hosts of the target's connections. */
export interface Leads {
  readonly channels: readonly string[];
  readonly hosts: readonly string[];
}

export interface FoundConnections extends Leads {
  readonly events: readonly RecordedEvent[];
  readonly omitted: number;
  /** True if `channels` lacks some subscriptions. */
  readonly lacksChannels: boolean;
  /** The number of closed connections that may have had the traced channel among their unrecorded subscriptions. */
  readonly possibleSubscribers: number;
  readonly uptimeMs: number;
}

/** Records that may have been overwritten if they are older than `ageMs`. */
export interface Loss {
  readonly subject: string;
  readonly ageMs: number;
}

export interface FoundMessages {
  /** The target's refusals, and the publishes to the channels that are named after the user. */
  readonly own: readonly RecordedEvent[];
  /** The publishes to the traced or subscribed channels. They have their own limit, so that they cannot displace the rest. */
  readonly subscribed: readonly RecordedEvent[];
  /** The refusals that may or may not concern the target. */
  readonly uncertain: readonly RecordedEvent[];
  readonly omitted: number;
  readonly losses: readonly Loss[];
  /** The state of each table in which the search does not know all keys that may concern the target. */
  readonly overwritten: Readonly<Record<string, Overwritten>>;
  readonly anonymousRefusals: number;
  /** The time since the latest broadcast of the period that was not recorded for each channel, or null. */
  readonly bulkAgeMs: number | null;
}

export interface OpenConnection {
  readonly client: ObservedClient;
  readonly channels: readonly string[];
}

const BLANK = { client: '', user: '', channel: '', reason: '' };

export function* findConnections(
  records: Records,
  target: TraceTarget,
  period: Period,
  open: Iterable<OpenConnection>,
): Generator<void, FoundConnections> {
  const events = new Newest();
  const channels = new Set<string>();
  const hosts = new Set<string>();
  let lacksChannels = false;
  let possibleSubscribers = 0;
  const follow = (address: string, names: readonly string[]): void => {
    if (target.channel !== '') return;
    if (hosts.size < MAX_LEADS) hosts.add(hostOf(address));
    for (const name of names)
      if (channels.size < MAX_LEADS && !name.endsWith(ELLIPSIS)) channels.add(name);
      else lacksChannels ||= !channels.has(name);
  };
  const listed = new Set<string>();
  for (const { client, channels: names } of open) {
    listed.add(client.id);
    follow(client.remoteAddress, names);
    const text = `${describeClient(detailsOf(client))}; still open`;
    if (client.loginAt <= period.to)
      events.add({ ...BLANK, at: client.loginAt, event: 'connect', client: client.id, user: client.user, text });
    yield;
  }
  const userKey = fingerprint(target.user);
  // An earlier connection of a user still shows which channels and addresses that user has.
  yield* records.connections.scan({ from: 0, to: Number.POSITIVE_INFINITY }, (record, at, key) => {
    if (target.user !== '' && key !== userKey) return;
    const closed = readConnection(record);
    const names = closed.channels.split('\n').filter((name) => name !== '');
    if (!isTarget(target, closed, names)) {
      if (target.channel !== '' && at >= period.from && closed.channels.endsWith(ELLIPSIS)) possibleSubscribers++;
      return;
    }
    follow(closed.address, names);
    const { client, user, loginAt, reason } = closed;
    if (at < period.from || loginAt > period.to || (at > period.to && listed.has(client))) return;
    events.add({ ...BLANK, at: loginAt, event: 'connect', client, user, text: describeClient(closed) });
    const text = `${closed.text}; connected for ${duration(at - loginAt)}; ${describeSubscriptions(names)}`;
    if (at <= period.to) events.add({ ...BLANK, at, event: 'disconnect', client, user, reason, text });
  });
  const leads = { channels: [...channels], hosts: [...hosts], lacksChannels };
  const uptimeMs = period.to - records.startedAt;
  return { ...leads, events: events.list(), omitted: events.omitted, possibleSubscribers, uptimeMs };
}

/** The caller has already compared the user. */
function isTarget({ user, client, channel }: TraceTarget, closed: ClosedConnection, names: string[]): boolean {
  if (user !== '') return closed.user !== '';
  if (client !== '') return closed.client === client;
  return names.some((name) => !name.endsWith(ELLIPSIS) && (name === channel || patternOf(name)?.matches(channel)));
}

export function* findMessages(
  records: Records,
  target: TraceTarget,
  period: Period,
  leads: Leads,
): Generator<void, FoundMessages> {
  const lists = { own: new Newest(), subscribed: new Newest(), uncertain: new Newest() };
  const filter = new ChannelFilter(target, leads.channels);
  yield* records.publishes.scan(period, (record, at, key) => {
    const publish = readPublish(record);
    const { channel } = publish;
    const list = filter.listOf(channel, key);
    if (list !== null) lists[list].add({ ...BLANK, at, event: eventOf(publish), channel, ...describePublish(publish) });
  });
  const userKey = fingerprint(target.user);
  let anonymousRefusals = 0;
  yield* records.failures.scan(period, (record, at, key) => {
    const { source, client, user, host, channel, channelKey, reason, text } = readFailure(record);
    const event = { at, event: 'refusal', client, user, channel, reason, text } as const;
    if (source === 'backend' && channel === '') lists.uncertain.add(event);
    else if (source === 'backend' || target.channel !== '') {
      const list = filter.listOf(channel, channelKey);
      if (list !== null) lists[list].add(event);
    } else if (target.user === '' ? client === target.client : user !== '' && key === userKey) lists.own.add(event);
    else if (text.startsWith('publish refused') && filter.listOf(channel, channelKey) !== null)
      lists.subscribed.add(event);
    else if (user === '' && target.user !== '') {
      if (!leads.hosts.includes(host)) anonymousRefusals++;
      else lists.uncertain.add({ ...event, text: `unidentified client at this user's address ${host}: ${text}` });
    }
  });
  const overwritten: Record<string, Overwritten> = { refusals: yield* records.failures.overwrittenIn(period) };
  if (target.channel === '') overwritten.publishes = yield* records.publishes.overwrittenIn(period);
  if (target.user === '') overwritten.connections = yield* records.connections.overwrittenIn(period);
  return {
    own: lists.own.list(),
    subscribed: lists.subscribed.list(),
    uncertain: lists.uncertain.list(),
    omitted: lists.own.omitted + lists.subscribed.omitted + lists.uncertain.omitted,
    losses: lossesOf(records, target.user, filter.known, period),
    overwritten,
    anonymousRefusals,
    bulkAgeMs: records.lastBulkAt >= period.from ? period.to - records.lastBulkAt : null,
  };
}

function lossesOf(records: Records, user: string, channels: ReadonlyMap<number, string>, period: Period): Loss[] {
  const { connections, publishes, failures } = records;
  const times = new Map([['possibly unrelated publish calls', failures.completeSince(fingerprint(''))]]);
  if (user !== '') {
    times.set('connections', connections.completeSince(fingerprint(user)));
    times.set('refusals', failures.completeSince(fingerprint(user)));
  }
  for (const [key, name] of channels)
    times.set(`publishes to ${safeText(name)}`, Math.max(publishes.completeSince(key), failures.completeSince(key)));
  return [...times].flatMap(([subject, time]) => (time > period.from ? { subject, ageMs: period.to - time } : []));
}

/** Selects the channels whose publishes belong to a timeline. */
class ChannelFilter {
  /** The selected channels by fingerprint. It grows as the search finds channels that are named after the user. */
  readonly known = new Map<number, string>();
  private readonly patterns: Pattern[] = [];
  private readonly isNamedAfterUser: (channel: string) => boolean;

  constructor(target: TraceTarget, subscriptions: readonly string[]) {
    this.isNamedAfterUser = namedAfter(target.user);
    for (const name of target.channel === '' ? subscriptions : [target.channel]) {
      const pattern = patternOf(name);
      if (pattern === null) this.known.set(fingerprint(name), name);
      else this.patterns.push(pattern);
    }
  }

  listOf(channel: string, key: number): 'own' | 'subscribed' | null {
    if (this.isNamedAfterUser(channel)) {
      if (this.known.size < 2 * MAX_LEADS) this.known.set(key, channel);
      return 'own';
    }
    return this.known.has(key) || this.patterns.some((pattern) => pattern.matches(channel)) ? 'subscribed' : null;
  }
}

/** Keeps the newest MAX_EVENTS events. */
class Newest {
  private events: RecordedEvent[] = [];
  private total = 0;

  get omitted(): number {
    return Math.max(0, this.total - MAX_EVENTS);
  }

  add(event: RecordedEvent): void {
    this.total++;
    this.events.push(event);
    if (this.events.length === 2 * MAX_EVENTS) this.trim();
  }

  list(): RecordedEvent[] {
    this.trim();
    return this.events.map((event) => ({ ...event, user: safeText(event.user), text: safeText(event.text) }));
  }

  private trim(): void {
    this.events = this.events.sort((a, b) => a.at - b.at).slice(-MAX_EVENTS);
  }
}
