/**
 * The transport-independent API operations and their validation, so that HTTP, WebSocket and gRPC have the same limits
 * and errors. Per-connection operations are in queue/queue.ts and subscriber-session.ts.
 */

import { validateChannelName } from '../core/channel-name.js';
import { bootOfClientId } from '../core/client-id.js';
import { validateExclude } from '../core/exclusion.js';
import { parseHistoryQuery, validateKey } from '../core/history/client/query.js';
import { validateCondition } from '../core/history/log/condition.js';
import { parsePosition } from '../core/history/log/position.js';
import type {
  CallOutcome,
  HistoryOutcome,
  PresenceOutcome,
  PublishOptions,
  PublishResult,
  TraceStep,
} from '../core/message.js';
import { READ_ERRORS } from '../core/message.js';
import { validateLimit } from '../core/presence/local-presence.js';
import type { PublishRefusal } from '../core/publish-refusal.js';
import { CHANNELS, PATTERNS, type SubscriptionKind } from '../core/subscription-kind.js';
import { MeshError } from '../errors.js';
import { FILTERS_FULL } from '../flow-control/heap-budget.js';
import type { Admin } from './admin/methods.js';
import { type Backplane, CONNECTION_CALLS, type ConnectionCall, type FollowOutcome } from './backplane.js';
import { validateCloseCode, validateCloseReason } from './close-arguments.js';
import { excerpt, type Params } from './envelope.js';

type HistoryResult = Extract<HistoryOutcome, { ok: true }>;
type PresenceResult = Extract<PresenceOutcome, { ok: true }>;
/** Receives an operation's outcome. `result` is meaningful only if `error` is null. */
export type Done<T> = (error: MeshError | null, result: T) => void;

/** Maximum number of channels or patterns in one call. */
export const MAX_NAMES_PER_CALL = 1000;
/** Maximum nesting of `conn.call` arguments, which are converted to Lua tables. */
const MAX_DEPTH = 64;
const EMPTY: PublishResult = { success: 0, fail: 0, unconfirmed: [] };

export class Operations {
  constructor(private readonly backplane: Backplane) {}

  get admin(): Admin {
    return this.backplane.admin;
  }

  /**
   * Returns the operations to use for one request, traced if the caller asks for it. Calls `traceparent` only if
   * tracing is enabled.
   */
  of(traceparent?: () => unknown): Operations {
    if (this.backplane.traced === undefined) return this;
    const text = traceparent?.();
    const backplane = typeof text === 'string' ? this.backplane.traced(text) : null;
    return backplane === null ? this : new Operations(backplane);
  }

  /**
   * Publishes to one channel. Takes ownership of `data`, which must be UTF-8 unless `binary` is set. If `wait` is
   * false, `done` receives zero counts as soon as the message is accepted. `key` is an idempotency key and works on any
   * channel. `exclude` is the client ID of a connection that must not receive the message. With `ifPosition`, the channel must end at that position.
   */
  publish(
    channel: unknown,
    data: Uint8Array,
    binary: boolean,
    wait: boolean,
    done: Done<PublishResult>,
    key?: unknown,
    exclude?: unknown,
    ifPosition?: unknown,
  ): void {
    const problem =
      validateChannel(channel) ?? validateKey(key, 'k') ?? validateExclude(exclude) ?? validateCondition(ifPosition);
    if (problem !== null) return done(invalid(problem), EMPTY);
    const counted = (result: PublishResult): void => done(storageError(result), result);
    const options = publishOptions(key, exclude, ifPosition);
    // A durable publish must not report success before the message is stored.
    const mustWait = wait || this.backplane.isDurable(channel as string);
    const refused = this.backplane.publish(channel as string, data, binary, mustWait ? counted : null, options);
    if (refused !== null) done(notAccepted(refused), EMPTY);
    else if (!mustWait) done(null, EMPTY);
  }

  /** Publishes one message and records its route. */
  trace(
    channel: unknown,
    data: Uint8Array,
    done: Done<{ readonly result: PublishResult; readonly steps: TraceStep[] }>,
  ): void {
    const steps: TraceStep[] = [];
    const problem = validateChannel(channel);
    if (problem !== null) return done(invalid(problem), { result: EMPTY, steps });
    const traced = (result: PublishResult): void => done(storageError(result), { result, steps });
    const refused = this.backplane.publish(channel as string, data, false, traced, { steps });
    if (refused !== null) done(notAccepted(refused), { result: EMPTY, steps });
  }

  /**
   * Publishes the same payload to several channels and sums the counts. Nothing is published if an argument is invalid.
   * The idempotency key applies to each channel separately, so a retry reaches only the channels that were missed.
   */
  broadcast(
    channels: unknown,
    data: Uint8Array,
    binary: boolean,
    wait: boolean,
    done: Done<PublishResult>,
    key?: unknown,
    exclude?: unknown,
  ): void {
    const problem = validateList(CHANNELS, channels) ?? validateKey(key, 'k') ?? validateExclude(exclude);
    if (problem !== null) return done(invalid(problem), EMPTY);
    const names = [...new Set(channels as string[])];
    const options = publishOptions(key, exclude);
    const mustWait = wait || names.some((name) => this.backplane.isDurable(name));
    let success = 0;
    let fail = 0;
    const unconfirmed = new Set<string>();
    const problems: MeshError[] = [];
    let pending = names.length;
    const collect = (result: PublishResult): void => {
      success += result.success;
      fail += result.fail;
      for (const node of result.unconfirmed) unconfirmed.add(node);
      if (result.problem !== undefined) problems.push(storageError(result)!);
      if (--pending > 0) return;
      if (problems.length === 0) return done(null, { success, fail, unconfirmed: [...unconfirmed] });
      const text = `broadcast failed on ${problems.length} of ${names.length} channels: ${problems[0].message}`;
      done(new MeshError(problems[0].kind, text, problems[0].retryAfter), EMPTY);
    };
    for (const [index, name] of names.entries()) {
      const refused = this.backplane.publish(name, data, binary, mustWait ? collect : null, options);
      if (refused === null) continue;
      const error = notAccepted(refused);
      const text = `${error.message}; ${index} of ${names.length} channels were published to`;
      return done(new MeshError(error.kind, text, error.retryAfter), EMPTY);
    }
    if (!mustWait) done(null, EMPTY);
  }

  /** Sends a message to one client on any node. */
  send(clientId: unknown, data: Uint8Array, binary: boolean, done: Done<null>): void {
    const problem = validateClientId(clientId);
    if (problem !== null) return done(invalid(problem), null);
    if (bootOfClientId(clientId as string) === null) return done(noSuchConnection('send_failed', clientId), null);
    this.backplane.send(clientId as string, data, binary, (outcome) => done(callError(outcome, 'send_failed'), null));
  }

  /** Calls a method of one connection on any node. */
  call(clientId: unknown, name: unknown, args: unknown, done: Done<null>): void {
    const problem = validateClientId(clientId) ?? validateCall(name, args);
    if (problem !== null) return done(invalid(problem), null);
    if (bootOfClientId(clientId as string) === null) return done(noSuchConnection('call_failed', clientId), null);
    const list = (args ?? []) as unknown[];
    const passed = name === 'set_context' && Array.isArray(list[0]) ? [{}] : list;
    this.backplane.call(clientId as string, name as ConnectionCall, passed, (outcome) =>
      done(callError(outcome, 'call_failed'), null),
    );
  }

  /** Reads the newest messages of a channel, or the messages after a position. */
  history(
    channel: unknown,
    params: Parameters<typeof parseHistoryQuery>[0] & { readonly times?: unknown },
    done: Done<HistoryResult | null>,
  ): void {
    const problem = validateChannel(channel);
    const query = parseHistoryQuery(params);
    if (problem !== null || typeof query === 'string') return done(invalid(problem ?? (query as string)), null);
    const times = params.times ?? false;
    if (typeof times !== 'boolean') return done(invalid('times must be true or false'), null);
    this.backplane.history(channel as string, times ? { ...query, withAges: true } : query, (outcome) => {
      if (outcome.ok) return done(null, outcome);
      if (outcome.reason === 'no_history')
        return done(invalid('the channel has no history; enable it with the history setting'), null);
      const text = outcome.problem ?? `cannot read the history of ${channel}: ${READ_ERRORS[outcome.reason]}`;
      done(new MeshError('not_ready', text, 1), null);
    });
  }

  /** Lists up to `limit` members of a presence channel. A limit of 0 returns only the counts. */
  presence(channel: unknown, { limit }: Params, done: Done<PresenceResult | null>): void {
    const problem = validateChannel(channel) ?? validateLimit(limit);
    if (problem !== null) return done(invalid(problem), null);
    const maxMembers = (limit as number | null) ?? undefined;
    this.backplane.presence(channel as string, { limit: maxMembers }, (outcome) => {
      if (outcome.ok) done(null, outcome);
      else done(presenceError(channel as string, outcome.reason), null);
    });
  }
}

/** Returns an error if the message was not confirmed as stored, because the publisher must not assume that it was. */
export function storageError({ problem, isConflict, refusal }: PublishResult): MeshError | null {
  if (problem === undefined) return null;
  if (refusal !== undefined) return notAccepted({ reason: refusal, text: problem });
  return isConflict ? new MeshError('conflict', problem) : new MeshError('overloaded', problem, 1);
}

/** Converts a failed presence query to an API error. */
export function presenceError(channel: string, reason: Extract<FollowOutcome, { ok: false }>['reason']): MeshError {
  if (reason === 'no_presence')
    return invalid('the channel has no presence; set presence: true in its history settings');
  if (reason === 'memory_limit') return new MeshError('overloaded', `cannot follow ${channel}: ${FILTERS_FULL}`, 1);
  return new MeshError('not_ready', `cannot read the presence of ${channel}: ${reason}`, 1);
}

export function invalid(text: string): MeshError {
  return new MeshError('invalid_argument', text);
}

/** Validates a list of channels or patterns. Returns an error message, or null. */
export function validateList({ kind, problem }: SubscriptionKind, list: unknown): string | null {
  if (!Array.isArray(list)) return `${kind}s must be a list of strings`;
  if (list.length === 0) return `the list of ${kind}s must not be empty`;
  if (list.length > MAX_NAMES_PER_CALL) return `at most ${MAX_NAMES_PER_CALL} ${kind}s at once, not ${list.length}`;
  for (const text of list) {
    const wrong = problem(text);
    if (wrong !== null) return wrong;
  }
  return null;
}

function publishOptions(key: unknown, exclude: unknown, ifPosition?: unknown): PublishOptions | undefined {
  const keyed = typeof key === 'string' ? { key } : undefined;
  const options = typeof ifPosition === 'string' ? { ...keyed, ifPosition: parsePosition(ifPosition)! } : keyed;
  return typeof exclude === 'string' ? { ...options, exclude } : options;
}

function validateClientId(id: unknown): string | null {
  if (typeof id === 'string' && /^[0-9]{1,20}$/.test(id)) return null;
  return 'a client id must be a decimal number, as a string or a number';
}

function noSuchConnection(kind: 'send_failed' | 'call_failed', id: unknown): MeshError {
  return new MeshError(kind, `no connection has the client id ${id}`);
}

function callError(outcome: CallOutcome, kind: 'send_failed' | 'call_failed'): MeshError | null {
  if (outcome.ok) return null;
  return outcome.reason === 'invalid' ? invalid(outcome.text) : new MeshError(kind, outcome.text);
}

/** Validates the method name and arguments of `conn.call`. Returns an error message, or null. */
function validateCall(name: unknown, args: unknown): string | null {
  if (!CONNECTION_CALLS.includes(name as ConnectionCall))
    return `the field f must be one of ${CONNECTION_CALLS.join(', ')}, not ${excerpt(name)}`;
  if (args !== undefined && args !== null && !Array.isArray(args)) return 'the field "a" must be a list of arguments';
  const list: readonly unknown[] = args ?? [];
  switch (name as ConnectionCall) {
    case 'set_context_value':
      if (list.length !== 2 || typeof list[0] !== 'string') return 'set_context_value takes a key (string) and a value';
      return validateContext(list[0]) ?? validateContext(list[1]);
    case 'set_context':
      if (list.length !== 1 || !isObject(list[0])) return 'set_context takes one object';
      return validateContext(list[0]);
    case 'subscribe':
      return validateList(CHANNELS, list);
    case 'unsubscribe':
      return list.length === 0 ? null : validateList(CHANNELS, list);
    case 'psubscribe':
      return validateList(PATTERNS, list);
    case 'punsubscribe':
      return list.length === 0 ? null : validateList(PATTERNS, list);
    case 'close':
      return validateClose(list);
  }
}

function validateClose(list: readonly unknown[]): string | null {
  const [code, reason] = list;
  if (list.length > 2) return 'close takes a code and a reason, both optional';
  return validateCloseCode(code ?? 1000) ?? validateCloseReason(reason ?? '');
}

/** Validates the channel parameter `c`. Returns an error message, or null. */
const validateChannel = (c: unknown): string | null =>
  c === undefined ? 'the field c is required: the channel name as a string' : validateChannelName(c);

/** Returns true for an object or an empty array, which is how PHP encodes an empty object. */
const isObject = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && (!Array.isArray(value) || value.length === 0);

/**
 * Validates a context value. It iterates level by level, because recursion on untrusted nesting could overflow the
 * stack.
 */
function validateContext(value: unknown): string | null {
  let level: unknown[] = [value];
  for (let depth = 0; level.length > 0; depth++) {
    if (depth > MAX_DEPTH) return `arguments must not be nested more than ${MAX_DEPTH} levels deep`;
    const next: unknown[] = [];
    for (const item of level) {
      if (typeof item === 'number' && losesDigits(item))
        return 'an integer beyond 2^53 would lose digits: send it as a string';
      if (typeof item === 'string' && !item.isWellFormed()) return 'text must not contain an unpaired surrogate';
      if (typeof item === 'object' && item !== null)
        for (const [key, inner] of Object.entries(item)) next.push(key, inner);
    }
    level = next;
  }
  return null;
}

/** Detects a 64-bit integer that JSON.parse has rounded. A rounded user ID would identify a different user. */
const losesDigits = (value: number): boolean =>
  Number.isInteger(value) && !Number.isSafeInteger(value) && Math.abs(value) <= 2 ** 64;

const notAccepted = ({ reason, text }: PublishRefusal): MeshError =>
  new MeshError(reason, text, reason === 'invalid_argument' ? undefined : 1);
