/** The `conn` methods that subscribe to and unsubscribe from channels and patterns. */

import type { ClientAccess } from '../../../access/client-access.js';
import { NOT_UTF8 } from '../../../core/channels/channel-name.js';
import {
  CHANNELS,
  PATTERNS,
  SUBSCRIBE_ERRORS,
  type SubscriptionKind,
} from '../../../core/clients/subscription-kind.js';
import { unreadFields } from '../../../core/history/consumers/client/unread.js';
import { validateConsumerOptions } from '../../../core/history/consumers/protocol.js';
import { formatPosition, parsePosition, validatePosition } from '../../../core/history/log/position.js';
import type {
  ClientSubscribeOptions,
  ConsumerOptions,
  Position,
  RecoveryResult,
  SubscribeOutcome,
} from '../../../core/message/message.js';
import type { ConnectionState, Connections } from '../../connections/connection-state.js';
import { queuedAck, queuedChannels } from '../../connections/subscribe-read-ahead.js';
import type { ScriptHost } from '../../host.js';
import { LUA_TYPE, type Stack } from '../../vm/stack.js';
import { pushFailureCode } from '../failure-codes.js';
import type { HostFunction, ModuleHost } from '../module.js';
import { Options, pushTable } from '../tables.js';
import { acceptsText } from '../utf8.js';

/** Decoding replaces invalid UTF-8 with this character, but valid input may also contain it. */
const REPLACED = '\ufffd';
const SINCE_UNSUPPORTED = 'since is not supported for Centrifugo and Pusher clients; their protocols control recovery';

/** Reads names from arguments 2 to `last`, or from a list in argument 2. Returns an error message if one is invalid. */
function namesAt(stack: Stack, L: number, last: number, target: SubscriptionKind): string[] | string {
  const names: string[] = [];
  if (stack.type(L, 2) !== LUA_TYPE.table) {
    for (let at = 2; at <= last; at++) {
      const invalid = addName(stack, L, at, target, names);
      if (invalid !== null) return invalid;
    }
  } else {
    if (last > 2) return `pass each ${target.kind} either in one list or as a separate argument`;
    const at = stack.getTop(L) + 1;
    for (let i = 1, length = stack.rawLength(L, 2); i <= length; i++) {
      const type = stack.rawGetI(L, 2, BigInt(i));
      if (type !== LUA_TYPE.string) return `a ${target.kind} must be a string, not ${stack.typeName(type)}`;
      const invalid = addName(stack, L, at, target, names);
      if (invalid !== null) return invalid;
      stack.setTop(L, at - 1);
    }
  }
  return names.length === 0 ? `no ${target.kind} was given` : names;
}

const hasOptionsAt = (stack: Stack, L: number, top: number, { kind }: SubscriptionKind): boolean =>
  kind === 'channel' && top > 2 && stack.type(L, top) === LUA_TYPE.table;

/** Returns the names in the arguments of `conn:subscribe` or `conn:psubscribe`, or an error message. */
export function requestedNames(stack: Stack, L: number, target: SubscriptionKind): string[] | string {
  const top = stack.getTop(L);
  const names = namesAt(stack, L, hasOptionsAt(stack, L, top, target) ? top - 1 : top, target);
  if (typeof names === 'string') stack.setTop(L, top);
  return names;
}

function addName(stack: Stack, L: number, at: number, { kind, problem, name }: SubscriptionKind, to: string[]) {
  const text = stack.checkText(L, at);
  if (text.includes(REPLACED) && !acceptsText(stack, L, stack.checkBytes(L, at)))
    return NOT_UTF8.replace('channel', kind);
  const invalid = problem(text);
  if (invalid === null) to.push(name(text));
  return invalid;
}

interface SubscribeOptions {
  readonly delivery: ClientSubscribeOptions;
  readonly readAhead: boolean;
  readonly consumer?: Pick<ConsumerOptions, 'name' | 'start' | 'shared' | 'replay'> & {
    readonly acks?: boolean;
    readonly badge?: boolean;
  };
}

/** Reads the options of `conn:subscribe`. Returns an error message if they are invalid. */
function optionsAt(stack: Stack, L: number, at: number, channels: number): SubscribeOptions | string {
  const options = new Options(stack, L, at, 'conn:subscribe').only(
    'since',
    'positions',
    'read_ahead',
    'consumer',
    'start',
    'shared',
    'acks',
    'badge',
    'replay',
    'map',
  );
  const since = options.text('since');
  const isMap = options.flag('map') ?? false;
  const readAhead = options.flag('read_ahead') ?? false;
  const name = options.text('consumer');
  const start = options.text('start') as ConsumerOptions['start'];
  const shared = options.flag('shared');
  const acks = options.flag('acks');
  const replay = options.flag('replay');
  const badge = options.flag('badge');
  const problem = validateConsumerOptions({ name, start, shared, acks, replay, badge }, [since]);
  if (problem !== null) return problem;
  if (isMap && name !== undefined) return 'a subscription to a map cannot have a consumer';
  if (name !== undefined && channels !== 1)
    return `a consumer belongs to one channel, but the request names ${channels}; subscribe to each separately`;
  const consumer = name === undefined ? undefined : { name, start, shared, acks, replay, badge };
  const positions = options.flag('positions') === true || consumer !== undefined;
  const delivery = isMap ? { positions: true, map: {} } : { positions };
  if (since === undefined) return { delivery, readAhead, consumer };
  const invalid = validatePosition(since);
  if (invalid !== null) return `since: ${invalid}`;
  if (channels !== 1)
    return `"since" is a position in one channel, but the request names ${channels}; subscribe to each separately`;
  return { delivery: { ...delivery, since: parsePosition(since)! }, readAhead, consumer };
}

/** Returns the options with the connection's own consumer, or an error message. */
function deliveryOf(
  { connection }: ConnectionState,
  connections: Connections,
  channel: string,
  options: SubscribeOptions | undefined,
): ClientSubscribeOptions | string | undefined {
  if (options?.delivery.since && connection.adapter) return SINCE_UNSUPPORTED;
  if (options?.delivery.map && connection.adapter)
    return 'a script cannot subscribe a Centrifugo or Pusher client to a map';
  if (options?.delivery.map && connection.dropsMessages)
    return 'maps cannot be used with slowConsumerPolicy: drop, because the client would not notice a dropped change';
  if (options?.consumer === undefined) return options?.delivery;
  if (connection.adapter)
    return 'a script cannot subscribe a Centrifugo or Pusher client with a consumer (docs/consumers.md)';
  if (connection.user === '') return 'a consumer belongs to a user, but this client has no user ID (docs/consumers.md)';
  const notify: ConsumerOptions['notify'] = (event) => connections.onConsumerEvent(connection.id, channel, event);
  const { acks, badge, ...consumer } = options.consumer;
  const onAdvance: ConsumerOptions['onAdvance'] = acks
    ? (position) => connections.onConsumerEvent(connection.id, channel, 'acknowledged', formatPosition(position))
    : undefined;
  const onBadge: ConsumerOptions['onBadge'] = badge
    ? (count) => connections.onConsumerEvent(connection.id, channel, 'badge', String(count))
    : undefined;
  return { ...options.delivery, consumer: { ...consumer, user: connection.user, notify, onAdvance, onBadge } };
}

/** Implements `conn:ack(channel, position, options)`, which returns an error message and its code if it fails. */
function ackMethod({ stack, wait }: ModuleHost, connections: Connections, host: ScriptHost): HostFunction {
  return (L) => {
    const state = connections.openAt(L);
    const connection = state?.connection;
    const channel = stack.checkText(L, 2);
    const position = parsePosition(stack.checkText(L, 3));
    const readAhead = new Options(stack, L, 4, 'conn:ack').only('read_ahead').flag('read_ahead');
    const { acknowledge } = host;
    if (!position?.epoch)
      return stack.pushTextOrNil(L, 'the position must be that of a message, such as "1k2f9x-3:57"');
    if (!connection?.isOpen || acknowledge === undefined)
      return stack.pushTextOrNil(L, SUBSCRIBE_ERRORS.closed) + pushFailureCode(stack, L, 'closed');
    return wait(L, (resume) => {
      let isAnswered = false;
      acknowledge(connection, channel, position, (outcome) => {
        isAnswered = true;
        resume((L) => {
          const results = stack.pushTextOrNil(L, outcome.ok ? null : outcome.text);
          return !outcome.ok && outcome.reason === 'unavailable'
            ? results + pushFailureCode(stack, L, outcome.reason)
            : results;
        });
      });
      const later = readAhead && !isAnswered ? queuedAck(state!, channel) : null;
      if (later !== null) acknowledge(connection, channel, later, () => {});
    });
  };
}

/** Skips a channel that an SSE client is about to resume, because an existing subscription would prevent its replay. */
function subscribeOne(
  host: ScriptHost,
  { connection }: ConnectionState,
  name: string,
  done: (outcome: SubscribeOutcome) => void,
  delivery: ClientSubscribeOptions | undefined,
): void {
  if (connection.willResume?.(name)) done({ ok: true, degraded: false });
  else host.subscribe(connection, name, done, delivery);
}

export function subscriptionMethods(
  module: ModuleHost,
  connections: Connections,
  host: ScriptHost,
  access: ClientAccess,
): Record<string, HostFunction> {
  const { stack, wait } = module;
  const subscribe =
    (target: SubscriptionKind): HostFunction =>
    (L) => {
      const state = connections.openAt(L);
      const top = stack.getTop(L);
      const names = requestedNames(stack, L, target);
      if (typeof names === 'string') return stack.pushTextOrNil(L, names);
      const options = hasOptionsAt(stack, L, top, target) ? optionsAt(stack, L, top, names.length) : undefined;
      if (typeof options === 'string') return stack.pushTextOrNil(L, options);
      if (!state?.connection.isOpen) return pushRefusal(stack, L, 'closed');
      const delivery = deliveryOf(state, connections, names[0], options);
      if (typeof delivery === 'string') return stack.pushTextOrNil(L, delivery);
      return wait(L, (resume) => {
        let left = names.length;
        let failed: Extract<SubscribeOutcome, { ok: false }> | null = null;
        let prepared: readonly string[] = [];
        const replays = state.replay === null && (delivery?.since ?? delivery?.consumer) !== undefined;
        if (replays) state.replay = { channel: names[0], readAhead: options!.readAhead };
        const onSubscribed = (outcome: SubscribeOutcome): void => {
          if (replays) state.replay = null;
          if (!outcome.ok) failed ??= outcome;
          if (--left > 0) return;
          const history = outcome.ok && names.length === 1 ? outcome.history : undefined;
          const push = (L: number): number => {
            if (failed !== null) return pushRefusal(stack, L, failed.reason, failed.problem);
            stack.pushNil(L);
            return history === undefined ? 1 : pushRecovery(stack, L, history, host.history.positionOf(names[0]));
          };
          // The same frame usually acknowledges the prepared channels. If the script resumed before the rest of the frame
          // is processed, each of its next subscribes would suspend again.
          if (prepared.length > 0) queueMicrotask(() => resume(push));
          else resume(push);
        };
        for (const name of names) subscribeOne(host, state, name, onSubscribed, delivery);
        if (left > 0 && options?.readAhead) prepared = queuedChannels(state, access);
        for (const name of prepared) host.prepareSubscribe(name);
      });
    };
  const unsubscribe =
    (target: SubscriptionKind): HostFunction =>
    (L) => {
      const connection = connections.at(L)?.connection;
      if (stack.getTop(L) === 1) {
        if (connection !== undefined) host.unsubscribeAll(connection, target.kind);
        return stack.pushTextOrNil(L, null);
      }
      const names = namesAt(stack, L, stack.getTop(L), target);
      if (typeof names === 'string') return stack.pushTextOrNil(L, names);
      if (connection !== undefined) for (const name of names) host.unsubscribe(connection, name);
      return stack.pushTextOrNil(L, null);
    };
  return {
    subscribe: subscribe(CHANNELS),
    unsubscribe: unsubscribe(CHANNELS),
    psubscribe: subscribe(PATTERNS),
    punsubscribe: unsubscribe(PATTERNS),
    ack: ackMethod(module, connections, host),
  };
}

/** Pushes the error message, nil in place of the recovery result, and the error's code. */
function pushRefusal(stack: Stack, L: number, reason: keyof typeof SUBSCRIBE_ERRORS, problem?: string): number {
  stack.pushText(L, problem ?? SUBSCRIBE_ERRORS[reason]);
  stack.pushNil(L);
  return 2 + pushFailureCode(stack, L, reason);
}

/**
 * Pushes the recovery result as the second return value. `now` is the channel's current position, which includes
 * messages that arrived before the script resumed.
 */
function pushRecovery(
  stack: Stack,
  L: number,
  { position, recovered, reason, replay, backlog, badge, created, streamed = 0 }: RecoveryResult,
  now: Position | null,
): 2 {
  const at = now ?? position;
  const state = new Map<string, string | boolean | bigint>();
  if (at !== null) state.set('position', formatPosition(at));
  if (recovered !== null) state.set('recovered', recovered).set('replayed', BigInt(streamed + replay.length));
  if (reason !== null) state.set('reason', reason);
  const { unread, acknowledged } = unreadFields({ backlog }, at);
  if (unread !== undefined) state.set('unread', BigInt(unread)).set('acknowledged', acknowledged!);
  if (badge !== undefined) state.set('badge', BigInt(badge.count!));
  if (created) state.set('created', true);
  pushTable(stack, L, state);
  return 2;
}
