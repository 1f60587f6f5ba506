/**
 * The requests that a node sends to the leader of a consumer's channel, and their results. They travel between nodes, so
 * their names and fields must not change. See docs/internals/consumers.md.
 */

import type { ConsumerEnd, Message, Position } from '../../message.js';

/** Identifies a consumer. The user ID is empty for a backend's consumer. */
export interface ConsumerId {
  readonly channel: string;
  readonly user: string;
  readonly name: string;
}

/** Consecutive positions in one epoch. */
export type PositionRange = readonly [epoch: string, from: number, to: number];

export interface PullOptions {
  readonly max: number;
  readonly waitMs: number;
  readonly leaseMs: number;
  readonly start?: 'oldest' | 'new';
  /** These two are stored with the consumer, and stay in effect if a later pull omits them. */
  readonly maxAttempts?: number;
  readonly deadLetterChannel?: string;
}

/** The fields of each request, apart from the consumer's ID. */
export interface Requests {
  /** `holder` identifies the subscription in the cluster. */
  readonly open: { readonly holder: string; readonly start?: 'oldest' | 'new' };
  readonly keepAlive: { readonly holder: string };
  /** Acknowledges all messages up to a position. With `holder`, the epoch may be empty. */
  readonly advance: { readonly position: Position; readonly holder?: string };
  readonly pull: PullOptions;
  readonly ack: { readonly ranges: readonly PositionRange[] };
  /** Ends the leases after `ms`. `isUnseen` also takes back the attempt, because no worker received the messages. */
  readonly release: { readonly ranges: readonly PositionRange[]; readonly ms: number; readonly isUnseen?: boolean };
  readonly extend: { readonly ranges: readonly PositionRange[]; readonly ms: number };
  readonly reset: { readonly to: Position | 'oldest' | 'new' };
  readonly delete: object;
  readonly isAcknowledged: { readonly position: Position };
}

export interface LeasedMessage extends Message {
  readonly position: Position;
  /** The number of times that the message has been leased, including this one. */
  readonly attempts: number;
}

export interface Results {
  /** The subscription continues after `since`. `gap` is true if unacknowledged messages before it are gone. */
  readonly open: { readonly since: Position; readonly gap: boolean };
  readonly keepAlive: object;
  readonly advance: object;
  readonly pull: { readonly messages: readonly LeasedMessage[]; readonly gap: boolean };
  readonly ack: object;
  /** The number of messages that were still leased. */
  readonly release: { readonly leased: number };
  readonly extend: { readonly leased: number };
  readonly reset: { readonly position: Position };
  readonly delete: { readonly deleted: boolean };
  readonly isAcknowledged: { readonly acknowledged: boolean };
}

export type Operation = keyof Requests;
export type Request<Op extends Operation = Operation> = {
  [Name in Op]: { readonly op: Name; readonly id: ConsumerId } & Requests[Name];
}[Op];

export interface Failure {
  readonly ok: false;
  /** Only `unavailable` is temporary. The request may then have taken effect. */
  readonly reason: 'invalid' | 'limit' | 'no_consumer' | 'unavailable';
  readonly text: string;
  /** Set if the request came from a subscription that no longer holds its consumer. */
  readonly ended?: ConsumerEnd;
}

export type Outcome<Op extends Operation = Operation> = ({ readonly ok: true } & Results[Op]) | Failure;

/** Receives null if this node does not lead the channel now, so that the request must be sent again. */
export type Respond<Op extends Operation = Operation> = (outcome: Outcome<Op> | null) => void;

export const failure = (reason: Failure['reason'], text: string): Failure => ({ ok: false, reason, text });

export const describe = ({ channel, user, name }: ConsumerId): string =>
  `the consumer ${name}${user === '' ? '' : ` of user ${JSON.stringify(user)}`} on ${channel}`;

const NAME = /^[\w.:@-]{1,64}$/;
const MAX_USER_LENGTH = 255;

/** Returns an error message if the value is not a valid consumer name, otherwise null. */
export function validateConsumerName(name: unknown): string | null {
  if (typeof name === 'string' && NAME.test(name)) return null;
  return 'a consumer name must be a string of 1 to 64 ASCII letters, digits and the characters _ . : @ -';
}

export function validateConsumerUser(user: string): string | null {
  if (user.isWellFormed() && new TextEncoder().encode(user).length <= MAX_USER_LENGTH) return null;
  return `the user ID of a consumer must be valid Unicode text of at most ${MAX_USER_LENGTH} bytes`;
}

/** Validates the `consumer` and `start` options of a subscribe, both of which may be absent. */
export function validateConsumerOptions(name: unknown, start: unknown, hasSince: boolean): string | null {
  if (name === undefined) return start === undefined ? null : 'start requires consumer';
  if (hasSince) return 'since cannot be combined with consumer, which has its own position';
  if (start !== undefined && start !== 'oldest' && start !== 'new') return 'start must be "oldest" or "new"';
  return validateConsumerName(name);
}

/** Merges consecutive positions, so that a typical batch takes one range. */
export function toRanges(positions: readonly Position[]): PositionRange[] {
  const ranges: [string, number, number][] = [];
  for (const { epoch, offset } of positions) {
    const last = ranges[ranges.length - 1];
    if (last?.[0] === epoch && last[2] === offset - 1) last[2] = offset;
    else ranges.push([epoch, offset, offset]);
  }
  return ranges;
}
