/** The default table format, whose rows are calls of version 2 of the API. */
import { excerpt, isObject } from '../../api/json.js';
import type { Call, Format, JsonObject, Outcome, Row } from '../format.js';
import { broadcastOutcome, channelsOf, listOf, parsePayload, payloadProblem, withMember } from './common.js';
import { convertSqlValues } from './sql-values.js';

const CHANNEL_METHODS = ['publish', 'map.set', 'map.remove'];
const BARRIERS = ['tokens.revoke', 'connections.close'];
const METHODS = ['broadcast', ...CHANNEL_METHODS, ...BARRIERS];
/** The API's limit. The relay checks it too, because a row with a million channels would exhaust its memory in the queue. */
const MAX_BROADCAST_CHANNELS = 1000;

/** `map_full` is permanent because a retry would block the later rows that remove keys from the map. */
const PERMANENT_ERRORS = ['invalid_argument', 'too_large', 'conflict', 'map_full'];
/** Other statuses, such as 401, 421 and 431, are caused by the relay's options or a proxy, and never by a row. */
const CALL_STATUSES = [400, 403, 409, 413, 429, 500, 503];

export const LUMESH_FORMAT: Format = {
  channelMethods: CHANNEL_METHODS,
  requiredColumns: ['id', 'method', 'payload', 'created_at', 'error'],
  createTable: (name) => `CREATE TABLE ${name} (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  method text NOT NULL DEFAULT 'publish',
  payload jsonb NOT NULL,
  created_at timestamptz NOT NULL DEFAULT now(),
  error text);`,
  parse,
  canBatch: ({ method }) => method === 'publish',
  request(calls, isOrdered) {
    if (calls.length === 1) return { path: `/v2/${calls[0].method}`, body: calls[0].params };
    const publishes = calls.map(({ params }) => params).join(',');
    return { path: '/v2/batch', body: `{${isOrdered ? '"ordered":true,' : ''}"publishes":[${publishes}]}` };
  },
  outcomes: (calls, body) =>
    calls.length === 1 ? [callOutcome(calls[0], body)] : listOf(body.results).map(publishOutcome),
  refusal: (status, { error }) => (CALL_STATUSES.includes(status) ? errorOutcome(error) : null),
};

function parse({ method, payload }: Row, key: string): Call {
  const isBarrier = BARRIERS.includes(method);
  const unsent = (outcome: Outcome): Call => ({ method, params: payload, channels: [], isBarrier, outcome });
  const invalid = (problem: string): Call => unsent({ kind: 'failed', problem });
  if (!METHODS.includes(method))
    return invalid(`unknown method ${excerpt(method)}; expected one of ${METHODS.join(', ')}`);
  const original = parsePayload(payload);
  if (original === null) return invalid(payloadProblem(method, payload));
  if (original.wait === false)
    return invalid('wait cannot be false, because a row is deleted only after a confirmation');
  if (method === 'broadcast') {
    const { channels } = original;
    const count = listOf(channels).length;
    // An SQL aggregate over no rows returns null instead of an empty array.
    if (count === 0 && (channels === null || Array.isArray(channels)) && original.channel == null)
      return unsent({ kind: 'confirmed', isDeduplicated: true });
    if (count > MAX_BROADCAST_CHANNELS)
      return invalid(
        `invalid_argument: channels has ${count} names, and the limit is ${MAX_BROADCAST_CHANNELS}; insert several rows`,
      );
  }
  const text = convertSqlValues(payload, original) ?? payload;
  if (isBarrier) return { method, params: text, channels: [], isBarrier };
  const fields: JsonObject = text === payload ? original : JSON.parse(text);
  const params = fields.idempotencyKey == null ? withMember(text, 'idempotencyKey', key) : text;
  return { method, params, channels: channelsOf(method, fields), isBarrier };
}

function callOutcome({ method, isBarrier }: Call, result: JsonObject): Outcome | null {
  if (isBarrier) return barrierOutcome(result);
  if (method === 'publish') return publishOutcome(result);
  if (method === 'broadcast') return broadcastOutcome(listOf(result.results).map(publishOutcome));
  if (typeof result.applied !== 'boolean' || typeof result.position !== 'string') return null;
  return { kind: 'confirmed', isDeduplicated: result.applied };
}

function publishOutcome(result: unknown): Outcome | null {
  if (!isObject(result)) return null;
  if (result.error !== undefined) return errorOutcome(result.error);
  if (typeof result.delivered !== 'number' || typeof result.duplicate !== 'boolean') return null;
  // Without history, a node's crash can repeat or lose every message in flight, so such a channel sends one row at a time.
  return { kind: 'confirmed', isDeduplicated: true, allowsOrderedBatch: typeof result.position === 'string' };
}

function barrierOutcome({ closed, unconfirmed }: JsonObject): Outcome | null {
  if (typeof closed !== 'number' || !Array.isArray(unconfirmed)) return null;
  if (unconfirmed.length > 0) return { kind: 'retry', problem: `not confirmed by ${unconfirmed.join(', ')}` };
  return { kind: 'confirmed', isDeduplicated: false };
}

function errorOutcome(error: unknown): Outcome | null {
  if (!isObject(error) || typeof error.code !== 'string' || typeof error.retry !== 'boolean') return null;
  const isPermanent = !error.retry && PERMANENT_ERRORS.includes(error.code);
  return { kind: isPermanent ? 'failed' : 'retry', problem: `${error.code}: ${error.message}` };
}
