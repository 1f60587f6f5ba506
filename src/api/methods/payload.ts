/** The payload of a message in requests and results: `data` for text, and `base64` for binary data. */
import * as z from 'zod';
import type { WriterMetadata } from '../../core/message/metadata.js';
import { clientView } from '../../core/message/views.js';
import { memberText } from '../../core/util/raw-json.js';
import { isBase64 } from '../../wire/text-encoding.js';
import { all, given, none, present, refusing } from './combinations.js';
import { count, type Fields, flag, text } from './declaration.js';
import { checked, option } from './params.js';

export interface Payload {
  readonly data?: string;
  readonly base64?: string;
}

export interface TypedPayload extends Payload {
  readonly asString?: boolean;
}

/** An unpaired surrogate has no UTF-8 encoding, and encoding it would silently give U+FFFD. */
export const validateData = (data: unknown): string | null =>
  typeof data === 'string' && data.isWellFormed() ? null : 'data must not contain an unpaired surrogate';

const validateBase64 = (value: unknown): string | null =>
  typeof value === 'string' && isBase64(value) ? null : 'expected the payload in base64';

export const asString = option
  .optional()
  .describe(
    "Whether Centrifugo's JSON clients receive the text [as a string](../compatibility/centrifugo.md#payloads-and-presence). The default is true if `data` is a string. Set it to false for JSON that you have serialized yourself.",
  );

export const payloadParams = {
  data: checked<string>(validateData, {
    description: 'The message. Subscribers receive a string as its text, and any other JSON value exactly as written.',
  }).optional(),
  base64: checked<string>(validateBase64, {
    type: 'string',
    // Generated PHP clients apply `pattern`, and the exact one overflows PCRE's stack on a large message.
    pattern: '^[A-Za-z0-9+/]*={0,2}$',
    ...refusing(none({ pattern: '^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}(==)?|[A-Za-z0-9+/]{3}=?)?$' })),
    description: 'A binary message, instead of `data`.',
  }).optional(),
};

const STRING: WriterMetadata = { isString: true };

export const metadataOf = (params: { readonly asString?: boolean }): WriterMetadata | undefined =>
  params.asString ? STRING : undefined;

const MAY_BE_JSON = /^\s*(?:[[{"]|(?:true|false|null|-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?)\s*$)/;

/**
 * Returns true for all valid JSON, and for other text that begins like an object, an array or a string. Any other text reaches
 * clients as a string even without `isString`, so it is stored without metadata.
 */
export const mayBeJson = (text: string): boolean => MAY_BE_JSON.test(text);

/** Describes the parameters that `onePayload` refuses. A `data` of null is a message, unless `base64` is given. */
export const NOT_ONE_PAYLOAD = [all(given('data'), given('base64')), none(present('data'), given('base64'))];

export const onePayload = ({ value, issues }: z.core.ParsePayload<Payload>): void => {
  if ((value.data === undefined) !== (value.base64 === undefined)) return;
  if (value.data === undefined)
    issues.push({ code: 'custom', message: 'data is required', path: ['data'], input: value });
  else issues.push({ code: 'custom', message: 'data and base64 cannot be combined', path: ['base64'], input: value });
};

/** Replaces a `data` that is not a string with its source text. Serializing it again would round large integers. */
export function withDataAsText(params: Fields, source: () => string): Fields {
  const { data, base64 } = params;
  // Null is a message too, except beside a binary one, where generated clients send it for an omitted field.
  if (data === undefined || typeof data === 'string' || (data === null && base64 != null)) return params;
  return { ...params, data: memberText(source(), ['data']) };
}

/** Like `withDataAsText`, but keeps the string "[1]" distinct from the array [1], which has the same text. */
export function withTypedData(params: Fields, source: () => string): Fields {
  const isAmbiguous = typeof params.data === 'string' && params.asString == null && mayBeJson(params.data);
  return isAmbiguous ? { ...params, asString: true } : withDataAsText(params, source);
}

export function decodePayload({ data, base64 }: Payload): { readonly data: Buffer; readonly binary: boolean } {
  if (base64 === undefined) return { data: Buffer.from(data!), binary: false };
  return { data: Buffer.from(base64, 'base64'), binary: true };
}

export function encodePayload({ data, binary }: { readonly data: Uint8Array; readonly binary: boolean }): Payload {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.byteLength);
  return binary ? { base64: bytes.toString('base64') } : { data: bytes.toString() };
}

/** Encodes a message or a map's entry for a read. Publishing the result again preserves the type that clients receive. */
export function encodeTypedPayload(message: Parameters<typeof encodePayload>[0] & { headers?: string }): TypedPayload {
  const payload = encodePayload(message);
  const { data } = payload;
  if (data === undefined) return payload;
  return { data, asString: !mayBeJson(data) || clientView(message).isString === true };
}

export const payloadFields = {
  data: text('The text of the message, as subscribers received it. Absent for a binary message.').optional(),
  asString: flag(
    'True if `data` is a string, and false if it may be serialized JSON. Pass it with `data` to publish the message again. Absent for a binary message.',
  ).optional(),
  base64: text('A binary message, in base64.').optional(),
};

export const position = z.string().describe('The position of the message.');

const deadLetter = z
  .object({
    channel: text('The channel in which the message failed.'),
    consumer: text('The consumer that had no attempts left.'),
    position: text('The position of the message in that channel.'),
    attempts: count('Number of attempts that it had.'),
    error: text('The `error` with which its last attempt was released.').optional(),
  })
  .meta({ title: 'DeadLetter' });

const sender = z
  .object({ user: text('The user ID, or an empty string for an anonymous client.'), client: text('The client ID.') })
  .meta({ title: 'Sender' });

const source = z
  .object({ channel: text('The channel of the original message.'), position: text('Its position in that channel.') })
  .meta({ title: 'Source' });

export const provenanceFields = {
  sender: sender.optional().describe('Present if a client published the message. A client cannot forge it.'),
  source: source.optional().describe('Present on a copy that a forwarding rule made.'),
  deadLetter: deadLetter.optional().describe('Present on a message that was moved to a dead-letter channel.'),
  retryOf: deadLetter.optional().describe('Present on a dead letter that `consumers.retry` published again.'),
};
