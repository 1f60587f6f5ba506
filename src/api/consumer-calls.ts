/** Implements the methods that admin/consumers.ts declares, for the APIs and the library. */

import type { Consumers } from '../core/history/consumers/consumers.js';
import {
  type ConsumerId,
  type Failure,
  type PositionRange,
  type Results,
  toRanges,
} from '../core/history/consumers/protocol.js';
import { formatPosition } from '../core/history/log/position.js';
import type { Position } from '../core/message.js';
import { MeshError } from '../errors.js';
import { type CONSUMER_METHODS, notAPosition, parseMessagePosition } from './admin/consumers.js';
import type { Admin, Handler } from './admin/methods.js';

export type ConsumerHandlers = Pick<Admin, keyof typeof CONSUMER_METHODS>;
type PullParams = Parameters<Admin['consumers.pull']>[0];
/** `consumers` is a getter, because a node without history creates that component on first use. */
type Source = { readonly consumers: Consumers };
type Fail = (error: MeshError) => void;

const ERROR_KINDS = {
  invalid: 'invalid_argument',
  limit: 'overloaded',
  no_consumer: 'no_such_consumer',
  unavailable: 'not_ready',
} as const;

/** Returns a callback that passes a successful outcome to `done`, and a failure to `fail`. */
function answer<Result>(done: (result: Result) => void, fail: Fail) {
  return (outcome: ({ readonly ok: true } & Result) | Failure): void => {
    if (outcome.ok) return done(outcome);
    fail(new MeshError(ERROR_KINDS[outcome.reason], outcome.text, outcome.reason === 'unavailable' ? 1 : undefined));
  };
}

function idOf({ channel, consumer, user = '' }: { channel: string; consumer: string; user?: string }): ConsumerId {
  return { channel, user, name: consumer };
}

function withPosition(text: string, fail: Fail, act: (position: Position) => void): void {
  const position = parseMessagePosition(text);
  if (position === null) fail(new MeshError('invalid_argument', `position: ${notAPosition(text)}`));
  else act(position);
}

function withRanges(texts: readonly string[], fail: Fail, act: (ranges: PositionRange[]) => void): void {
  const positions = texts.map(parseMessagePosition);
  const invalid = positions.indexOf(null);
  if (invalid >= 0) fail(new MeshError('invalid_argument', `positions.${invalid}: ${notAPosition(texts[invalid])}`));
  else act(toRanges(positions as Position[]));
}

const toMs = (seconds: number): number => Math.round(seconds * 1000);

/** Returns a handler for pulls whose result has the payloads as bytes. */
export function pullHandler(source: Source): Handler<PullParams, Results['pull']> {
  return (params, done, fail, isCancelled) => {
    const { max, waitSeconds, leaseSeconds, start, maxAttempts, deadLetterChannel } = params;
    const times = { waitMs: toMs(waitSeconds), leaseMs: toMs(leaseSeconds) };
    const options = { max, ...times, start, maxAttempts, deadLetterChannel };
    source.consumers.pull(idOf(params), options, answer(done, fail), isCancelled);
  };
}

function pullAsJson(source: Source): Admin['consumers.pull'] {
  const pull = pullHandler(source);
  return (params, done, fail, isCancelled) => {
    const pulled = ({ messages, gap }: Results['pull']): void =>
      done({
        messages: messages.map(({ data, binary, position, attempts }) => ({
          t: binary ? 'binary' : 'text',
          d: Buffer.from(data.buffer, data.byteOffset, data.length).toString(binary ? 'base64' : 'utf8'),
          position: formatPosition(position),
          attempts,
        })),
        gap,
      });
    pull(params, pulled, fail, isCancelled);
  };
}

function listHandler(source: Source): Admin['consumers'] {
  return (query, done, fail) =>
    source.consumers.list(
      query,
      answer(({ consumers, next, unconfirmed }) => {
        const rows = consumers.map(({ channel, name, user, kind, position, lag, pending, idleMs }) => {
          const idleSeconds = Math.floor(idleMs / 1000);
          return {
            channel,
            consumer: name,
            user,
            type: kind,
            position: formatPosition(position),
            lag,
            pending,
            idleSeconds,
          };
        });
        done({ consumers: rows, next, unconfirmed });
      }, fail),
    );
}

export function consumerHandlers(source: Source): ConsumerHandlers {
  return {
    'consumers.pull': pullAsJson(source),
    consumers: listHandler(source),
    'consumers.ack'(params, done, fail) {
      const id = idOf(params);
      const confirmed = answer(() => done({ s: true }), fail);
      if (params.positions !== undefined)
        withRanges(params.positions, fail, (ranges) =>
          source.consumers.request<'ack'>({ op: 'ack', id, ranges }, confirmed),
        );
      else
        withPosition(params.position!, fail, (position) =>
          source.consumers.request<'advance'>({ op: 'advance', id, position }, confirmed),
        );
    },
    'consumers.release': (params, done, fail) =>
      withRanges(params.positions, fail, (ranges) =>
        source.consumers.request<'release'>(
          { op: 'release', id: idOf(params), ranges, ms: toMs(params.delaySeconds) },
          answer(({ leased }) => done({ s: true, leased }), fail),
        ),
      ),
    'consumers.extend': (params, done, fail) =>
      withRanges(params.positions, fail, (ranges) =>
        source.consumers.request<'extend'>(
          { op: 'extend', id: idOf(params), ranges, ms: toMs(params.leaseSeconds) },
          answer(({ leased }) => done({ s: true, leased }), fail),
        ),
      ),
    'consumers.acknowledged': (params, done, fail) =>
      withPosition(params.position, fail, (position) =>
        source.consumers.request<'isAcknowledged'>(
          { op: 'isAcknowledged', id: idOf(params), position },
          answer(({ acknowledged }) => done({ acknowledged }), fail),
        ),
      ),
    'consumers.reset'(params, done, fail) {
      const reset = (to: Position | 'oldest' | 'new'): void =>
        source.consumers.request<'reset'>(
          { op: 'reset', id: idOf(params), to },
          answer(({ position }) => done({ position: formatPosition(position) }), fail),
        );
      if (params.position === 'oldest' || params.position === 'new') reset(params.position);
      else withPosition(params.position, fail, reset);
    },
    'consumers.delete': (params, done, fail) =>
      source.consumers.request<'delete'>(
        { op: 'delete', id: idOf(params) },
        answer(({ deleted }) => done({ deleted }), fail),
      ),
  };
}
