/** Publishes a message with its options. Every transport of the API and the library use this one implementation. */

import { validateChannelName } from '../core/channels/channel-name.js';
import { validateKey } from '../core/history/client/query.js';
import { validateCondition } from '../core/history/log/condition.js';
import { validateErases } from '../core/history/log/erasure.js';
import { formatPosition, parsePosition } from '../core/history/log/position.js';
import type { Outgoing } from '../core/mesh/publish.js';
import { validateExclude } from '../core/message/exclusion.js';
import type { PublishOptions } from '../core/message/message.js';
import {
  type FailureReason,
  NO_COUNTS,
  type PublishResult,
  refusedResult,
  type WriteFailure,
  type WriteSuccess,
} from '../core/message/outcome.js';
import type { PublishRefusal } from '../core/message/publish-refusal.js';
import { convertOnce } from '../core/util/shared-value.js';
import { type ErrorName, GroupRefusal, MeshError, notExecuted } from '../errors.js';
import type { Backplane } from './backplane.js';
import { describeError } from './methods/error.js';
import { metadataOf } from './methods/payload.js';
import type { Receipt } from './methods/publishing.js';
import type { ResultOf } from './methods/table.js';

export type PublishTarget = Pick<Backplane, 'publish' | 'rules' | 'publishObserver'>;
/** After an error, only `unconfirmed` of the result is meaningful. */
export type Published = (error: MeshError | null, result: WriteSuccess) => void;

/** The options of the `publish` method. */
export interface PublisherOptions {
  readonly idempotencyKey?: string;
  readonly exclude?: string;
  readonly ifPosition?: string;
  readonly erases?: readonly string[];
  readonly edit?: boolean;
  readonly asString?: boolean;
  readonly wait?: boolean;
  /** See `PublishOptions.isBulk`. Callers of the API cannot set it. */
  readonly isBulk?: boolean;
}

/**
 * Validates and publishes a message, and takes ownership of its data. Returns the error if the node refuses the message
 * at once. Otherwise it returns null and calls `done` once, possibly synchronously.
 */
export function validateAndPublish(
  target: PublishTarget,
  message: Outgoing,
  options: PublisherOptions,
  done: Published,
): MeshError | null {
  const { channel } = message;
  const { idempotencyKey, exclude, ifPosition, erases, wait } = options;
  const problem =
    validateChannelName(channel) ??
    validateKey(idempotencyKey) ??
    validateExclude(exclude) ??
    validateCondition(ifPosition) ??
    validateErases(erases);
  if (problem !== null) {
    target.publishObserver?.refused({ channels: [channel], reason: 'invalid_argument', text: problem });
    return notExecuted(new MeshError('invalid_argument', problem));
  }
  // A publish must not report success before a durable message is stored or its positions are checked.
  const mustWait = wait !== false || (ifPosition ?? erases) !== undefined || target.rules.isDurable(channel);
  const counted = mustWait ? (result: PublishResult): void => report(result, done) : null;
  const refusal = target.publish(message, coreOptions(options), counted);
  if (refusal !== null) return refusalError(refusal);
  if (!mustWait) done(null, NO_COUNTS);
  return null;
}

const BULK: PublishOptions = { isBulk: true };

export function coreOptions({
  idempotencyKey: key,
  exclude,
  ifPosition,
  erases,
  edit,
  asString,
  isBulk,
}: PublisherOptions): PublishOptions | undefined {
  if ((key ?? exclude ?? ifPosition ?? erases ?? edit ?? asString) === undefined) return isBulk ? BULK : undefined;
  return {
    key,
    exclude,
    erases,
    isBulk,
    edit: edit || undefined,
    metadata: asString ? metadataOf({ asString }) : undefined,
    ifPosition: ifPosition === undefined ? undefined : parsePosition(ifPosition)!,
  };
}

/** Passes a result to `done`. An unknown outcome is an error, because the publisher must not assume that it succeeded. */
export function report(result: PublishResult, done: Published): void {
  switch (result.kind) {
    case 'accepted':
    case 'duplicate':
      return done(null, result);
    case 'refused':
    case 'unknown':
      return done(failureError(result), { ...NO_COUNTS, unconfirmed: result.unconfirmed });
    default:
      result satisfies never;
  }
}

const FAILURES: Readonly<Record<FailureReason, readonly [ErrorName, retryAfterSeconds?: number]>> = {
  invalid_argument: ['invalid_argument'],
  conflict: ['conflict'],
  channel_full: ['channel_full', 1],
  not_ready: ['not_ready', 1],
  overloaded: ['overloaded', 1],
  timeout: ['overloaded', 1],
};

function failureError({ kind, reason, problem, limited }: WriteFailure): MeshError {
  if (limited !== undefined) return new GroupRefusal(problem, limited);
  const [name, retryAfter] = FAILURES[reason];
  const error = new MeshError(name, problem, retryAfter);
  return kind === 'refused' ? notExecuted(error) : error;
}

const errorOf = (refusal: PublishRefusal): MeshError => failureError(refusedResult(refusal));

/** The items of a batch can share one refusal, and then also share its error. */
export const refusalError = (refusal: PublishRefusal): MeshError => convertOnce(refusal, errorOf);

export function receiptOf({ success, fail, unconfirmed, position, kind }: WriteSuccess): Receipt {
  const at = position === undefined ? null : formatPosition(position);
  return { delivered: success, failed: fail, unconfirmed, position: at, duplicate: kind === 'duplicate' };
}

/** Returns one entry of the results of a broadcast or batch. */
export function channelResultOf(
  channel: string,
  error: MeshError | null,
  result: WriteSuccess,
): ResultOf<'batch'>['results'][number] {
  if (error !== null) return { channel, error: convertOnce(error, describeError) };
  // The fields are listed because an object spread with added fields is slow.
  const { delivered, failed, unconfirmed, position, duplicate } = receiptOf(result);
  return { channel, delivered, failed, unconfirmed, position, duplicate };
}

/** Returns the backplane for one publish, which records an OpenTelemetry span if the caller asks for one. */
export function tracedBackplane(backplane: Backplane, caller?: { traceparent(): unknown }): Backplane {
  if (backplane.traced === undefined) return backplane;
  const traceparent = caller?.traceparent();
  return (typeof traceparent === 'string' ? backplane.traced(traceparent) : null) ?? backplane;
}
