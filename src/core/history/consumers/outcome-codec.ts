/** Encodes the leader's responses: the length of a JSON header, the header, and the payloads of pulled messages. */

import type { Codec } from '../../peers/request.js';
import { parseJsonOrNull } from '../../util/json.js';
import type { Outcome, PulledMessage } from './protocol.js';

type MessageHead = [epoch: string, offset: number, attempts: number, binary: 0 | 1, bytes: number, headers?: string];

const LENGTH_BYTES = 4;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

function encode(outcome: Outcome | null): Uint8Array {
  const messages = outcome !== null && 'messages' in outcome ? outcome.messages : null;
  let payloadBytes = 0;
  const heads = messages?.map(({ position, attempts, binary, data, headers }): MessageHead => {
    payloadBytes += data.length;
    const head: MessageHead = [position.epoch, position.offset, attempts, binary ? 1 : 0, data.length];
    if (headers !== undefined) head.push(headers);
    return head;
  });
  const header = encoder.encode(JSON.stringify(heads === undefined ? outcome : { ...outcome, messages: heads }));
  const body = new Uint8Array(LENGTH_BYTES + header.length + payloadBytes);
  new DataView(body.buffer).setUint32(0, header.length);
  body.set(header, LENGTH_BYTES);
  let at = LENGTH_BYTES + header.length;
  for (const { data } of messages ?? []) {
    body.set(data, at);
    at += data.length;
  }
  return body;
}

function decode(body: Uint8Array): Outcome | null | undefined {
  if (body.length < LENGTH_BYTES) return undefined;
  let at = LENGTH_BYTES + new DataView(body.buffer, body.byteOffset, body.length).getUint32(0);
  const outcome = parseJsonOrNull(decoder.decode(body.subarray(LENGTH_BYTES, at))) as Outcome | null;
  const heads: unknown = (outcome as { messages?: unknown } | null)?.messages;
  if (heads === undefined) return outcome;
  if (!Array.isArray(heads) || !heads.every(Array.isArray)) return undefined;
  const messages = (heads as MessageHead[]).map(([epoch, offset, attempts, binary, bytes, headers]): PulledMessage => {
    at += bytes;
    return {
      data: body.subarray(at - bytes, at),
      binary: binary === 1,
      position: { epoch, offset },
      attempts,
      headers,
    };
  });
  return at === body.length ? ({ ...outcome, messages } as Outcome) : undefined;
}

export const OUTCOME_CODEC: Codec<Outcome | null> = { encode, decode };
