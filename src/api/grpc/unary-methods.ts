/** Translates the unary gRPC calls to methods of the table. `Publish` keeps its payload as bytes, and is in server.ts. */
import type { MeshError } from '../../errors.js';
import { isObject, RawJson } from '../json.js';
import type { Fields } from '../methods/declaration.js';
import { decodePayload, encodePayload, type Payload } from '../methods/payload.js';
import type { MethodName, ResultOf } from '../methods/table.js';
import { validatePayload } from './codec.js';

export interface UnaryMethod {
  readonly method: MethodName;
  /** The default is `paramsOf`. */
  params?(request: Fields): Fields | MeshError;
  /** The default is `replyOf`. */
  reply?(result: never, params: never): object;
}

/** Fields that are declared `optional`, so that their zero value differs from an absent field. */
const EXPLICIT_FIELDS: readonly string[] = ['max_attempts', 'count_attempt'];

/** Converts the names to camel case. A field with the default value of proto3 counts as omitted. */
export function paramsOf(request: Fields): Fields {
  const isSet = ([name, value]: [string, unknown]): boolean =>
    EXPLICIT_FIELDS.includes(name) || (Array.isArray(value) ? value.length > 0 : !!value);
  // The decoder adds a field that begins with an underscore for each optional one.
  const fields = Object.entries(request).filter((field) => !field[0].startsWith('_') && isSet(field));
  return Object.fromEntries(fields.map(([name, value]) => [name.replace(/_(.)/g, (_, c) => c.toUpperCase()), value]));
}

/** Converts the names to snake case. */
export function replyOf(result: object): object {
  const convert = (value: unknown): unknown =>
    Array.isArray(value) ? value.map(convert) : isObject(value) ? replyOf(value) : value;
  return Object.fromEntries(
    Object.entries(result).map(([name, value]) => [
      name.replace(/[A-Z]/g, (c) => `_${c.toLowerCase()}`),
      convert(value),
    ]),
  );
}

function withMessages({ messages, ...rest }: { readonly messages: readonly Payload[] }, { channel }: Fields): object {
  const encode = ({ data, base64, ...message }: Payload): object => ({
    ...replyOf(message),
    channel,
    ...decodePayload({ data, base64 }),
  });
  return { ...replyOf(rest), messages: messages.map(encode) };
}

/** A request that names no message has an empty list of them. */
function withPositions(request: Fields): Fields {
  const params = paramsOf(request);
  return params.position || params.leases ? params : { positions: [], ...params };
}

export const UNARY_METHODS: Readonly<Record<string, UnaryMethod>> = {
  Send: {
    method: 'connections.send',
    params(request) {
      const message = request as { readonly data: Buffer; readonly binary: boolean };
      return validatePayload(message) ?? { client: request.client_id, ...encodePayload(message) };
    },
  },
  History: { method: 'history', reply: withMessages },
  Presence: {
    method: 'presence',
    params: ({ channel, limit, counts_only }) => ({ channel, limit: counts_only ? 0 : limit || undefined }),
    reply: (list: ResultOf<'presence'>) => ({
      ...list,
      members: list.members.map(({ info, ...member }) => ({
        ...member,
        info: info instanceof RawJson ? info.text : info,
      })),
    }),
  },
  Pull: { method: 'consumers.pull', reply: withMessages },
  Ack: { method: 'consumers.ack', params: withPositions },
  Release: { method: 'consumers.release', params: withPositions },
  Extend: { method: 'consumers.extend', params: withPositions },
  IsAcknowledged: { method: 'consumers.acknowledged' },
  ListConsumers: {
    method: 'consumers.list',
    params: ({ after, ...request }) => ({ ...paramsOf({ ...request, cursor: after }), user: request.user }),
    reply: ({ nextCursor, ...page }: ResultOf<'consumers.list'>) => replyOf({ ...page, next: nextCursor }),
  },
  RetryDeadLetters: { method: 'consumers.retry' },
  ResetConsumer: { method: 'consumers.reset' },
  DeleteConsumer: { method: 'consumers.delete' },
};
