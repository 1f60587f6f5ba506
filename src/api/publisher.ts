/** Publishes a message with its options. Every transport of the API and the library use this one implementation. */
import { validateChannelName } from '../core/channel-name.js';
import { validateKey } from '../core/history/client/query.js';
import { validateCondition } from '../core/history/log/condition.js';
import { formatPosition, parsePosition } from '../core/history/log/position.js';
import { validateExclude } from '../core/message/exclusion.js';
import type { Message, PublishOptions, PublishResult } from '../core/message.js';
import type { PublishRefusal } from '../core/publish-refusal.js';
import { MeshError } from '../errors.js';
import type { Backplane } from './backplane.js';
import type { Receipt } from './methods/publishing.js';

export type PublishTarget = Pick<Backplane, 'publish' | 'isDurable'>;
/** `data` must be UTF-8 unless `binary` is set. */
export type Outgoing = Pick<Message, 'channel' | 'data' | 'binary'>;
/** `result` is meaningful only if `error` is null. */
export type Published = (error: MeshError | null, result: PublishResult) => void;

/** The options of the `publish` method. */
export interface PublisherOptions {
  readonly idempotencyKey?: string;
  readonly exclude?: string;
  readonly ifPosition?: string;
  readonly wait?: boolean;
}

export const NO_COUNTS: PublishResult = { success: 0, fail: 0, unconfirmed: [] };

/**
 * Validates and publishes a message, and takes ownership of its data. Returns the error if the node refuses the message
 * at once. Otherwise it returns null and calls `done` once, possibly synchronously.
 */
export function publish(
  target: PublishTarget,
  { channel, data, binary }: Outgoing,
  options: PublisherOptions,
  done: Published,
): MeshError | null {
  const { idempotencyKey, exclude, ifPosition, wait } = options;
  const problem =
    validateChannelName(channel) ??
    validateKey(idempotencyKey) ??
    validateExclude(exclude) ??
    validateCondition(ifPosition);
  if (problem !== null) return new MeshError('invalid_argument', problem);
  // A publish must not report success before a durable message is stored or a condition is checked.
  const mustWait = wait !== false || ifPosition !== undefined || target.isDurable(channel);
  const counted = mustWait ? (result: PublishResult): void => done(publishError(result), result) : null;
  const refusal = target.publish(channel, data, binary, counted, coreOptions(options));
  if (refusal !== null) return refusalError(refusal);
  if (!mustWait) done(null, NO_COUNTS);
  return null;
}

function coreOptions({ idempotencyKey: key, exclude, ifPosition }: PublisherOptions): PublishOptions | undefined {
  if (key === undefined && exclude === undefined && ifPosition === undefined) return undefined;
  return { key, exclude, ifPosition: ifPosition === undefined ? undefined : parsePosition(ifPosition)! };
}

/** Returns an error if the message was not confirmed as stored, because the publisher must not assume that it was. */
export function publishError({ problem, isConflict, isFull, refusal }: PublishResult): MeshError | null {
  if (problem === undefined) return null;
  if (isConflict) return new MeshError('conflict', problem);
  if (isFull) return new MeshError('channel_full', problem, 1);
  return refusalError({ reason: refusal ?? 'overloaded', text: problem });
}

export const refusalError = ({ reason, text }: PublishRefusal): MeshError =>
  new MeshError(reason, text, reason === 'invalid_argument' ? undefined : 1);

export function receiptOf({ success, fail, unconfirmed, position, known }: PublishResult): Receipt {
  const at = position === undefined ? null : formatPosition(position);
  return { delivered: success, failed: fail, unconfirmed, position: at, duplicate: known === true };
}

/** Returns the backplane for one publish, which records an OpenTelemetry span if the caller asks for one. */
export function tracedBackplane(backplane: Backplane, caller?: { traceparent(): unknown }): Backplane {
  if (backplane.traced === undefined) return backplane;
  const traceparent = caller?.traceparent();
  return (typeof traceparent === 'string' ? backplane.traced(traceparent) : null) ?? backplane;
}
