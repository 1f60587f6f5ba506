/** Implements `LumeshNode.consumers` with the handlers and the validation of the API. */

import { consumerHandlers, pullHandler } from '../api/handlers/consumers.js';
import type { CONSUMER_METHODS } from '../api/methods/consumers.js';
import { parseParams } from '../api/methods/parse.js';
import { type Handler, METHODS, type ResultOf } from '../api/methods/table.js';
import type { PullResult, Results } from '../core/history/consumers/protocol.js';
import type { Mesh } from '../core/mesh/mesh.js';
import type { Message as MeshMessage } from '../core/message.js';
import { MeshError } from '../errors.js';
import type { ConsumerList, Consumers } from './consumer-types.js';
import type { Message } from './types.js';

export function createConsumers(mesh: Mesh, toMessage: (message: MeshMessage) => Message): Consumers {
  const handlers = { ...consumerHandlers(mesh), 'consumers.pull': pullHandler(mesh) };
  const call = <Result>(method: keyof typeof CONSUMER_METHODS, fields: object, signal?: AbortSignal): Promise<Result> =>
    new Promise((resolve, reject) => {
      const params = parseParams(METHODS[method], { ...fields });
      if (params instanceof MeshError) return reject(params);
      const context = { isCancelled: () => signal?.aborted ?? false, traceparent: () => undefined };
      (handlers[method] as Handler<unknown, Result>)(params, resolve, reject, context);
    });
  return {
    async pull(channel, consumer, { signal, ...options } = {}) {
      const { messages, gap } = await call<PullResult>('consumers.pull', { ...options, channel, consumer }, signal);
      return { messages: messages.map((one) => ({ ...toMessage(one), attempts: one.attempts }) as never), gap };
    },
    async ack(channel, consumer, positions, options) {
      const which = Array.isArray(positions) ? { positions } : { position: positions };
      await call('consumers.ack', { ...options, channel, consumer, ...which });
    },
    release: async (channel, consumer, positions, options) =>
      (await call<Results['release']>('consumers.release', { ...options, channel, consumer, positions })).leased,
    extend: async (channel, consumer, positions, options) =>
      (await call<Results['extend']>('consumers.extend', { ...options, channel, consumer, positions })).leased,
    async acknowledged(channel, consumer, position, options) {
      const fields = { ...options, channel, consumer, position };
      return (await call<Results['isAcknowledged']>('consumers.acknowledged', fields)).acknowledged;
    },
    async list({ after, ...options } = {}) {
      const { nextCursor, ...page } = await call<ResultOf<'consumers.list'>>('consumers.list', {
        ...options,
        cursor: after,
      });
      return { ...page, next: nextCursor } as ConsumerList;
    },
    reset: async (channel, consumer, position, options) =>
      (await call<{ position: string }>('consumers.reset', { ...options, channel, consumer, position })).position,
    delete: async (channel, consumer, options) =>
      (await call<Results['delete']>('consumers.delete', { ...options, channel, consumer })).deleted,
  };
}
