/** The unary gRPC calls of named consumers. They convert their request and call the method of the JSON API. */

import type { MeshError } from '../../errors.js';
import { CONSUMER_METHODS } from '../admin/consumers.js';
import type { Admin, Handler } from '../admin/methods.js';
import { parseParams } from '../admin/params.js';
import { invalid } from '../operations.js';

type Fields = Readonly<Record<string, unknown>>;
type Pulled = Parameters<Parameters<Admin['consumers.pull']>[1]>[0];
type Listed = Parameters<Parameters<Admin['consumers']>[1]>[0];

/** The JSON method of each gRPC method. */
export const GRPC_CONSUMER_METHODS = {
  Pull: 'consumers.pull',
  Ack: 'consumers.ack',
  Release: 'consumers.release',
  Extend: 'consumers.extend',
  IsAcknowledged: 'consumers.acknowledged',
  ListConsumers: 'consumers',
  ResetConsumer: 'consumers.reset',
  DeleteConsumer: 'consumers.delete',
} as const;
type MethodName = keyof typeof CONSUMER_METHODS;

/** A field with the default value of proto3 counts as omitted, except `max_attempts`, which has explicit presence. */
function paramsOf(request: Fields): Fields {
  const isSet = ([name, value]: [string, unknown]): boolean =>
    name === 'max_attempts' || (name === 'positions' ? !request.position || (value as []).length > 0 : !!value);
  const fields = Object.entries(request).filter((field) => !field[0].startsWith('_') && isSet(field));
  return Object.fromEntries(fields.map(([name, value]) => [name.replace(/_(.)/g, (_, c) => c.toUpperCase()), value]));
}

function replyOf(method: MethodName, result: object, { channel }: Fields): object {
  if (method === 'consumers') {
    const page = result as Listed;
    return { ...page, consumers: page.consumers.map((one) => ({ ...one, idle_seconds: one.idleSeconds })) };
  }
  if (method !== 'consumers.pull') return result;
  const { messages, gap } = result as Pulled;
  return {
    gap,
    messages: messages.map(({ t, d, position, attempts }) => {
      const binary = t === 'binary';
      return { channel, data: Buffer.from(d, binary ? 'base64' : 'utf8'), binary, position, attempts };
    }),
  };
}

export function callConsumerMethod(
  admin: Admin,
  method: MethodName,
  request: Fields,
  done: (error: MeshError | null, response: object | null) => void,
  isCancelled: () => boolean,
): void {
  const params = parseParams(CONSUMER_METHODS[method].params, paramsOf(request));
  if (typeof params === 'string') return done(invalid(params), null);
  (admin[method] as Handler<unknown, object>)(
    params,
    (result) => done(null, replyOf(method, result, request)),
    (error) => done(error, null),
    isCancelled,
  );
}
