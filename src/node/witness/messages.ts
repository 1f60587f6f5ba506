/**
 * Encodes the witness header: JSON in base64url, followed by one signature for each of the sender's cluster secrets, all
 * separated by dots. The signature of a response covers the request's nonce, so a cached response is invalid.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { z } from 'zod';
import type { WitnessResponse } from '../../core/membership/cut-off-detector.js';
import { parseJsonOrNull } from '../../core/util/json.js';
import { type Keys, MAX_KEYS } from '../../peer-transport/key-derivation.js';

const requestSchema = z.object({ nodeId: z.string(), boot: z.number(), nonce: z.string() });
const responseSchema = z.union([
  z.object({ kind: z.enum(['member', 'not_ready']), nodeId: z.string() }),
  z.object({
    kind: z.literal('excluded'),
    nodeId: z.string(),
    side: z.object({ servesDurable: z.boolean(), fullNodes: z.number() }),
    wasMember: z.boolean(),
  }),
]);

export type WitnessRequest = z.infer<typeof requestSchema>;

export const encodeRequest = (keys: Keys, request: WitnessRequest): string => encode(keys, 'request', request);

/** Returns null if the header is malformed or has no valid signature. */
export const decodeRequest = (keys: Keys, header: string): WitnessRequest | null =>
  requestSchema.safeParse(decode(keys, 'request', header)).data ?? null;

export const encodeResponse = (keys: Keys, nonce: string, response: WitnessResponse): string =>
  encode(keys, `response ${nonce}`, response);

/** Returns null if the header is malformed or has no valid signature. */
export const decodeResponse = (keys: Keys, nonce: string, header: string): WitnessResponse | null =>
  responseSchema.safeParse(decode(keys, `response ${nonce}`, header)).data ?? null;

const sign = (key: Buffer, purpose: string, body: string): Buffer =>
  createHmac('sha256', key).update(`lumesh witness ${purpose}.${body}`).digest();

function encode(keys: Keys, purpose: string, value: object): string {
  const body = Buffer.from(JSON.stringify(value)).toString('base64url');
  return [body, ...keys.map((key) => sign(key, purpose, body).toString('base64url'))].join('.');
}

function decode(keys: Keys, purpose: string, header: string): unknown {
  const [body, ...signatures] = header.split('.', 1 + MAX_KEYS);
  // A node without a secret has an empty key, with which anyone could sign.
  const expected = keys.filter((key) => key.length > 0).map((key) => sign(key, purpose, body));
  const isSigned = signatures
    .map((text) => Buffer.from(text, 'base64url'))
    .some((given) => expected.some((own) => own.length === given.length && timingSafeEqual(own, given)));
  return isSigned ? parseJsonOrNull(Buffer.from(body, 'base64url').toString()) : null;
}
