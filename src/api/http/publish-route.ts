/** `POST /v1/publish`: publishes one text or JSON message, with full field names in the request and the response. */

import { validateChannelName } from '../../core/channel-name.js';
import { validateKey } from '../../core/history/client/query.js';
import { formatPosition } from '../../core/history/log/position.js';
import type { PublishResult } from '../../core/message.js';
import { depthProblem } from '../../core/util/bigint-json.js';
import { memberText } from '../../wire/raw-json.js';
import { excerpt, type Params } from '../envelope.js';
import { clientId, type JsonCallback, requestOfText } from '../methods.js';
import { invalid, type Operations } from '../operations.js';

export const PUBLISH_PATH = '/v1/publish';
const FIELDS: readonly string[] = ['channel', 'data', 'idempotencyKey', 'exclude', 'ifPosition'];

/** Validates the request body and publishes it. `answer` receives the complete response body. */
export function publishBody(operations: Operations, body: string, answer: JsonCallback): void {
  const request = requestOfText(body);
  if (request === null) return answer(invalid(depthProblem(body) ?? 'the body must be a JSON object'), '');
  const { params } = request;
  const problem = requestProblem(params);
  if (problem !== null) return answer(invalid(problem), '');
  const { channel, data, idempotencyKey } = params;
  // Serializing the parsed value again would round large integers, so the source text is published instead.
  // Trimming removes a byte order mark.
  const payload = Buffer.from(typeof data === 'string' ? data : memberText(body.trimStart(), ['data']));
  operations.publish(
    channel,
    payload,
    false,
    true,
    (error, result) => answer(error, JSON.stringify(responseOf(result))),
    idempotencyKey,
    clientId(request, 'exclude'),
    params.ifPosition,
  );
}

function requestProblem(params: Params): string | null {
  const unknown = Object.keys(params).find((name) => !FIELDS.includes(name));
  if (unknown !== undefined) return `unknown field ${excerpt(unknown)}; the fields are ${FIELDS.join(', ')}`;
  const { channel, data, idempotencyKey } = params;
  if (channel === undefined) return 'channel is missing; expected a string';
  if (data === undefined) return 'data is missing; expected a string or any other JSON value';
  if (typeof data === 'string' && !data.isWellFormed()) return 'data must not contain an unpaired surrogate';
  return validateChannelName(channel) ?? validateKey(idempotencyKey, 'idempotencyKey');
}

function responseOf({ success, fail, unconfirmed, position }: PublishResult): object {
  return {
    delivered: success,
    failed: fail,
    unconfirmed,
    position: position === undefined ? null : formatPosition(position),
  };
}
