/** Implements `LumeshNode.consumers` with the handlers and the validation of the API. */

import { consumerHandlers, pullHandler } from '../api/handlers/consumers.js';
import type { CONSUMER_METHODS } from '../api/methods/consumers.js';
import { parseParams } from '../api/methods/parse.js';
import { type Handler, METHODS, type ResultOf } from '../api/methods/table.js';
import type { PullResult, Results } from '../core/history/consumers/protocol.js';
import type { Mesh } from '../core/mesh/mesh.js';
import type { Message as MeshMessage } from '../core/message/message.js';
import { MeshError, notExecuted } from '../errors.js';
import type { Audited } from './audit.js';
import type { ConsumerList, Consumers, PulledMessage } from './consumer-types.js';
import type { Message } from './types.js';

/** A lease token has a dot, and a position has none. */
const fieldsOf = (texts: readonly string[]): object =>
  Array.isArray(texts) && String(texts[0]).includes('.') ? { leases: texts } : { positions: texts };

export function createConsumers(mesh: Mesh, toMessage: (message: MeshMessage) => Message, audited: Audited): Consumers {
  const handlers = { ...consumerHandlers(mesh), 'consumers.pull': pullHandler(mesh) };
  const run = <Result>(method: keyof typeof CONSUMER_METHODS, fields: object, signal?: AbortSignal): Promise<Result> =>
    new Promise((resolve, reject) => {
      const params = parseParams(METHODS[method], { ...fields });
      if (params instanceof MeshError) return reject(notExecuted(params));
      const context = { isCancelled: () => signal?.aborted ?? false, traceparent: () => undefined };
      (handlers[method] as Handler<unknown, Result>)(params, resolve, reject, context);
    });
  const call: typeof run = (method, fields, signal) => audited(method, fields, run(method, fields, signal));
  return {
    async pull(channel, consumer, { signal, ...options } = {}) {
      const { messages, gap, blockedBy, created } = await call<PullResult>(
        'consumers.pull',
        { ...options, channel, consumer },
        signal,
      );
      const pulled = messages.map(
        (one) => ({ ...toMessage(one), attempts: one.attempts, lease: one.lease }) as PulledMessage,
      );
      return { messages: pulled, gap, ...(blockedBy && { blockedBy }), ...(created && { created }) };
    },
    async ack(channel, consumer, which, options) {
      const fields = Array.isArray(which) ? fieldsOf(which) : { position: which };
      await call('consumers.ack', { ...options, channel, consumer, ...fields });
    },
    release: async (channel, consumer, which, options) =>
      (await call<Results['release']>('consumers.release', { ...options, channel, consumer, ...fieldsOf(which) }))
        .leased,
    extend: async (channel, consumer, which, options) =>
      (await call<Results['extend']>('consumers.extend', { ...options, channel, consumer, ...fieldsOf(which) })).leased,
    async acknowledged(channel, consumer, position, options) {
      const fields = { ...options, channel, consumer, position };
      return (await call<Results['isAcknowledged']>('consumers.acknowledged', fields)).acknowledged;
    },
    async list({ after, ...options } = {}) {
      const { nextCursor, ...page } = await call<ResultOf<'consumers.list'>>('consumers.list', {
        cursor: after,
        ...options,
      });
      return { ...page, nextCursor, next: nextCursor } as ConsumerList;
    },
    retry: async (channel, consumer, options) =>
      (await call<ResultOf<'consumers.retry'>>('consumers.retry', { ...options, channel, consumer })).retried,
    create: async (channel, consumer, options) =>
      (await call<Results['create']>('consumers.create', { ...options, channel, consumer })).created,
    reset: async (channel, consumer, position, options) =>
      (await call<{ position: string }>('consumers.reset', { ...options, channel, consumer, position })).position,
    delete: async (channel, consumer, options) =>
      (await call<Results['delete']>('consumers.delete', { ...options, channel, consumer })).deleted,
  };
}
