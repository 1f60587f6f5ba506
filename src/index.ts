/**
 * lumesh as a library: a node of the mesh inside somebody's own process.
 *
 *   const node = await createNode({ cluster: { seeds: ['10.0.0.1:6788'] }, servers: [] });
 *   const subscription = await node.subscribe('user:1001', (message) => console.log(message.text()));
 *   const { success, fail } = await node.publish('user:1001', 'Hello,World!');
 *   await node.close();
 */

import { largestPayload } from './config/cross-validation.js';
import { loadConfig } from './config/load.js';
import type { Settings } from './config/renamed.js';
import { watchConfig } from './config/watch.js';
import { validateChannelName } from './core/channel-name.js';
import { parseHistoryQuery, validateKey } from './core/history/client/query.js';
import { formatPosition, parsePosition, validatePosition } from './core/history/position.js';
import type { Message, PublishResult as Outcome, RecoveryResult, SubscribeOutcome } from './core/message.js';
import { validateIdentity } from './core/presence/local-presence.js';
import { CHANNELS, PATTERNS, type SubscriptionKind } from './core/subscription-kind.js';
import { MeshError } from './errors.js';
import {
  type FollowedPresence,
  followPresence,
  invokeUserCallback,
  type PresenceAnswer,
  type PresenceChange,
  presence,
  validateCallback,
} from './library/presence.js';
import { createNodeFrom } from './node/index.js';
import type { Addresses, NodeEvent, NodeOptions, RunningNode } from './node/running-node.js';

export { ConfigError, type Problem } from './config/errors.js';
export type { Settings } from './config/renamed.js';
export type { Config } from './config/schema.js';
export { MeshError } from './errors.js';
export type { FollowedPresence, PresenceAnswer, PresenceChange } from './library/presence.js';
export { type Addresses, type NodeEvent, StartError } from './node/running-node.js';

/** What a subscriber gets. */
export interface Received {
  readonly channel: string;
  /** The bytes as they were published. Shared with other subscribers: copy before you change them. */
  readonly data: Uint8Array;
  readonly binary: boolean;
  /** On a channel with history: where it stands, for `since`. */
  readonly position?: string;
  /** The bytes as UTF-8 text. */
  text(): string;
}

export interface PublishResult {
  /** Subscribers that got it; exact when `unconfirmed` is empty, else a lower bound. */
  readonly success: number;
  readonly fail: number;
  /** Nodes that did not confirm in time. */
  readonly unconfirmed: readonly string[];
  /** On a channel with history: where it stands, for `since`. */
  readonly position?: string;
  /** A message with that key was there already, at `position`; this one was not delivered. */
  readonly known?: boolean;
}

/** A publish on a channel with history: docs/history.md "Keys". */
export interface PublishOptions {
  readonly key?: string;
}

/** As whom somebody is shown on channels with presence (docs/history.md): `info` is anything that JSON can say, up to 1 KB. */
export interface Who {
  readonly user?: string;
  readonly info?: unknown;
}

/** Everything after that position is received as well, first. */
export interface SubscribeFrom {
  readonly since?: string;
}

export interface GapOption {
  /**
   * Called when messages of a channel were missed that cannot be had any more: load anew what you know from it. Null, after a partition
   * or the crash of another node: perhaps, of any channel that has no history.
   */
  readonly onGap?: (channel: string | null) => void;
}

export interface SubscribeOptions extends SubscribeFrom, GapOption {
  /** Shown on a channel with presence; without it the subscriber is not there for others. */
  readonly as?: Who;
}

export interface HistoryQuestion extends SubscribeFrom {
  readonly limit?: number;
  /** Newest first. */
  readonly reverse?: boolean;
}

export interface HistoryAnswer {
  /** The newest position. */
  readonly position: string;
  /** False with a reason of docs/history.md: not all since the position is there. */
  readonly recovered: boolean;
  readonly reason: string | null;
  readonly messages: readonly Received[];
}

export interface Subscription {
  /** The channel, or the pattern. */
  readonly channel: string;
  /** On a channel with history: after it messages are live. */
  readonly position?: string;
  /** Asked with `since`: whether everything after it has come; and why not. */
  readonly recovered?: boolean;
  readonly reason?: string;
  /** Ends it; nothing is received after the call. */
  close(): void;
}

export interface LumeshNode {
  readonly addresses: Addresses;
  /**
   * Publishes to everybody on a channel, on all nodes. Text is sent as a text message, bytes as a binary one.
   * Fulfilled with the counts; rejected with MeshError when the channel or the payload cannot be, or the node cannot accept it now.
   */
  publish(channel: string, payload: string | Uint8Array, options?: PublishOptions): Promise<PublishResult>;
  /** Sends to one client by its id, on whichever node it is. Rejected with MeshError `send_failed` when it is gone. */
  send(clientId: string, payload: string | Uint8Array): Promise<void>;
  /**
   * Calls `received` for each message on a channel. Fulfilled once the whole mesh knows: a publish that starts afterwards on any
   * node arrives. Rejected with MeshError when the mesh did not acknowledge it in time.
   */
  subscribe(channel: string, received: (message: Received) => void, options?: SubscribeOptions): Promise<Subscription>;
  /** What is kept of a channel with history: the newest 100 messages (or `limit`), or those after a position. */
  history(channel: string, options?: HistoryQuestion): Promise<HistoryAnswer>;
  /** Who is on a channel with presence: up to 10,000 of them (or `limit`; 0: the counts alone). */
  presence(channel: string, options?: { readonly limit?: number }): Promise<PresenceAnswer>;
  /** The same, and calls `changed` for each change after it: none is missed, none comes twice. */
  followPresence(channel: string, changed: (change: PresenceChange) => void): Promise<FollowedPresence>;
  /** The same for every channel that matches a pattern: in `room.*`, `*` stands for any run of characters, also for none. */
  psubscribe(pattern: string, received: (message: Received) => void, options?: GapOption): Promise<Subscription>;
  /** The other nodes, as this one sees them now. */
  members(): readonly Member[];
  /** Leaves the mesh politely. */
  close(): Promise<void>;
}

export interface Member {
  readonly id: string;
  /** `alive` or `suspect`. */
  readonly state: string;
  /** host:port of its peers' port. */
  readonly address: string;
  /** There is a link to it. */
  readonly connected: boolean;
}

/** Where log lines go. `fields` are plain values. */
export type Logger = Readonly<
  Record<'debug' | 'info' | 'warn' | 'error', (message: string, fields?: Readonly<Record<string, unknown>>) => void>
>;

export interface CreateOptions {
  /** False: nothing is logged. Left out: lines go to standard output, as `logging` of the settings says. */
  readonly log?: Logger | false;
  /** Told of members that come and go, gaps, limits and the like (docs/operations.md "Events"). */
  readonly onEvent?: (event: NodeEvent) => void;
  /** False: no ports for back ends (HTTP, gRPC, Redis). */
  readonly api?: boolean;
  /** A node that is not ready after so many milliseconds is given up. 0: never. */
  readonly readyWithinMs?: number;
  /** Gives it up at any moment. A node that is ready is closed by `close` only. */
  readonly signal?: AbortSignal;
}

const READY_WITHIN_MS = 60_000;

/**
 * Starts a node and waits until it is ready. Settings are those of docs/configuration.md, all optional.
 * Throws ConfigError with every problem of the settings, StartError when a port or script cannot be used, MeshError `not_ready` with
 * the reasons when it is not ready within 60 s (`readyWithinMs`), and the signal's reason when that is aborted. When it throws,
 * nothing of the node is left.
 */
export async function createNode(
  settings: Settings = {},
  { readyWithinMs = READY_WITHIN_MS, signal, log, onEvent, api }: CreateOptions = {},
): Promise<LumeshNode> {
  signal?.throwIfAborted();
  const origins = { settings };
  const loaded = loadConfig(origins);
  const told = onEvent && ((event: NodeEvent) => invokeUserCallback(() => onEvent(event)));
  const running = await createNodeFrom(loaded, { onEvent: told, api, log: nodeLog(log) });
  try {
    await readyWithin(running, readyWithinMs, signal);
  } catch (error) {
    await running.close();
    throw error;
  }
  const followed = watchConfig(
    origins,
    loaded,
    (changed) => running.reload(changed),
    ({ problems }) =>
      running.log.error('the changed configuration cannot be used, the running one stays', {
        event: 'settings_refused',
        problems,
      }),
  );
  void running.closed.then(() => followed.stop());
  return wrap(running, largestPayload(loaded.config));
}

const nothing = (): void => undefined;
const SILENT: Logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };

function nodeLog(log: Logger | false | undefined): NodeOptions['log'] {
  if (log === undefined) return undefined;
  const lines = log === false ? SILENT : log;
  return {
    debug: (...line) => invokeUserCallback(() => lines.debug(...line)),
    info: (...line) => invokeUserCallback(() => lines.info(...line)),
    warn: (...line) => invokeUserCallback(() => lines.warn(...line)),
    error: (...line) => invokeUserCallback(() => lines.error(...line)),
    // The logger's owner says what it writes.
    change: nothing,
  };
}

/** Fulfilled when it is ready; rejected when that failed, took too long or is no longer wanted. */
function readyWithin({ ready, mesh }: RunningNode, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const aborted = () => end(() => reject(signal?.reason));
    const late = () => {
      const why = mesh.notReadyReasons().join('; ');
      end(() => reject(new MeshError('not_ready', `the node is not ready after ${ms} ms: ${why}`)));
    };
    // A longer one would fire at once: Infinity is no limit.
    const timer = ms > 0 && ms < 2 ** 31 ? setTimeout(late, ms) : undefined;
    const end = (how: () => void) => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', aborted);
      how();
    };
    signal?.addEventListener('abort', aborted);
    if (signal?.aborted) aborted();
    ready.then(
      () => end(resolve),
      (error) => end(() => reject(error)),
    );
  });
}

function wrap(running: RunningNode, maxBytes: number): LumeshNode {
  const { mesh, reach } = running;
  return {
    addresses: running.addresses,
    publish: (channel, payload, options) =>
      new Promise((resolve, reject) => {
        const { bytes, binary } = bytesOf(payload, maxBytes);
        const refused = validateChannelName(channel) ?? validateKey(options?.key);
        if (refused) return reject(new MeshError('invalid_argument', refused));
        const done = ({ problem, position, ...counts }: Outcome): void => {
          if (problem !== undefined) reject(new MeshError('overloaded', problem, 1));
          else resolve(position === undefined ? counts : { ...counts, position: formatPosition(position) });
        };
        const problem = mesh.publish(channel, bytes, binary, done, { key: options?.key });
        if (problem) reject(new MeshError(mesh.notReadyReasons().length > 0 ? 'not_ready' : 'overloaded', problem));
      }),
    send: (clientId, payload) =>
      new Promise((resolve, reject) => {
        const { bytes, binary } = bytesOf(payload, maxBytes);
        if (typeof clientId !== 'string')
          throw new MeshError(
            'invalid_argument',
            `a client id must be a string, not ${typeof clientId}: it has 19 digits`,
          );
        reach.send(clientId, bytes, binary, (outcome) => {
          if (outcome.ok) resolve();
          else reject(new MeshError('send_failed', outcome.text));
        });
      }),
    subscribe: (channel, received, options) => subscribe(running, CHANNELS, channel, received, options),
    history: (channel, options) => history(running, channel, options),
    presence: (channel, options) => presence(running, channel, options),
    followPresence: (channel, changed) => followPresence(running, channel, changed),
    psubscribe: (pattern, received, { onGap } = {}) => subscribe(running, PATTERNS, pattern, received, { onGap }),
    members: () =>
      mesh.members().map(({ nodeId: id, state, address, connected }) => ({ id, state, address, connected })),
    close: () => running.close(),
  };
}

function subscribe(
  { mesh }: RunningNode,
  what: SubscriptionKind,
  text: string,
  received: (message: Received) => void,
  { since, as, onGap }: SubscribeOptions = {},
): Promise<Subscription> {
  return new Promise((resolve, reject) => {
    // A number, or what JSON cannot say, comes from programs without types.
    const who = as && { user: String(as.user ?? ''), info: JSON.stringify(as.info) ?? '' };
    const problem =
      validateCallback('received', received) ??
      (onGap === undefined ? null : validateCallback('onGap', onGap)) ??
      what.problem(text) ??
      (since === undefined ? null : validatePosition(since)) ??
      (who ? validateIdentity(who) : null);
    if (problem !== null) return reject(new MeshError('invalid_argument', problem));
    const name = what.name(text);
    const subscriber = {
      id: mesh.newClientId(),
      presence: who,
      onMessage(message: Message): boolean {
        invokeUserCallback(() => received(receivedOf(message)));
        return true;
      },
      replay(messages: readonly Message[]): void {
        for (const message of messages) subscriber.onMessage(message);
      },
      gap: (channel: string | null) => invokeUserCallback(() => onGap?.(channel)),
    };
    const done = (outcome: SubscribeOutcome): void => {
      if (outcome.ok) {
        subscriber.replay(outcome.history?.replay ?? []);
        const close = (): void => void mesh.unsubscribe(subscriber, name);
        return resolve({ channel: text, ...beginningOf(outcome.history), close });
      }
      mesh.unsubscribe(subscriber, name);
      reject(new MeshError('not_ready', `the mesh did not acknowledge the subscribe: ${outcome.reason}`));
    };
    mesh.subscribe(subscriber, name, done, since === undefined ? {} : { since: parsePosition(since)! });
  });
}

function receivedOf({ channel, data, binary, position }: Message): Received {
  const message = { channel, data, binary, text: () => decoder.decode(data) };
  return position === undefined ? message : { ...message, position: formatPosition(position) };
}

function beginningOf(history: RecoveryResult | undefined): Pick<Subscription, 'position' | 'recovered' | 'reason'> {
  if (history === undefined) return {};
  const { position, recovered, reason } = history;
  return {
    ...(position === null ? {} : { position: formatPosition(position) }),
    ...(recovered === null ? {} : { recovered }),
    ...(reason === null ? {} : { reason }),
  };
}

function history({ mesh }: RunningNode, channel: string, options: HistoryQuestion = {}): Promise<HistoryAnswer> {
  return new Promise((resolve, reject) => {
    const question = parseHistoryQuery(options);
    const problem = validateChannelName(channel);
    if (problem !== null) return reject(new MeshError('invalid_argument', problem));
    if (typeof question === 'string') return reject(new MeshError('invalid_argument', question));
    mesh.history(channel, question, (outcome) => {
      if (outcome.ok) {
        const { position, recovered, reason, messages } = outcome;
        resolve({ position: formatPosition(position), recovered, reason, messages: messages.map(receivedOf) });
      } else if (outcome.reason === 'no_history')
        reject(
          new MeshError('invalid_argument', `the channel ${channel} has no history (history in the configuration)`),
        );
      else reject(new MeshError('not_ready', `no sequencer of ${channel} answered: ${outcome.reason}`));
    });
  });
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Bytes are copied: the caller may go on to use its own. Throws a MeshError for what no node would take. */
function bytesOf(payload: unknown, maxBytes: number): { bytes: Uint8Array; binary: boolean } {
  if (typeof payload !== 'string' && !(payload instanceof Uint8Array)) {
    throw new MeshError('invalid_argument', `a payload must be a string or a Uint8Array, not ${typeof payload}`);
  }
  if (typeof payload === 'string' && !payload.isWellFormed())
    throw new MeshError('invalid_argument', 'a payload must not contain half of a surrogate pair');
  // Not slice: a Buffer's shares its memory.
  const bytes = typeof payload === 'string' ? encoder.encode(payload) : new Uint8Array(payload);
  if (bytes.length > maxBytes) {
    const text = `a payload may have at most ${maxBytes} bytes (cluster.maxFrameBytes), not ${bytes.length}`;
    throw new MeshError('too_large', text);
  }
  return { bytes, binary: typeof payload !== 'string' };
}
