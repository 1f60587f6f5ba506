/** Implements `LumeshNode.consumers` with the handlers and the validation of the API. */

import { CONSUMER_METHODS } from '../api/admin/consumers.js';
import type { Handler } from '../api/admin/methods.js';
import { parseParams } from '../api/admin/params.js';
import { consumerHandlers, pullHandler } from '../api/consumer-calls.js';
import type { Results } from '../core/history/consumers/protocol.js';
import type { Mesh } from '../core/mesh/mesh.js';
import type { Message as MeshMessage } from '../core/message.js';
import { MeshError } from '../errors.js';
import type { ConsumerList, Consumers } from './consumer-types.js';
import type { Message } from './types.js';

export function createConsumers(mesh: Mesh, toMessage: (message: MeshMessage) => Message): Consumers {
  const handlers = { ...consumerHandlers(mesh), 'consumers.pull': pullHandler(mesh) };
  const call = <Result>(method: keyof typeof CONSUMER_METHODS, fields: object, signal?: AbortSignal): Promise<Result> =>
    new Promise((resolve, reject) => {
      const present = Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
      const params = parseParams(CONSUMER_METHODS[method].params, present);
      if (typeof params === 'string') return reject(new MeshError('invalid_argument', params));
      (handlers[method] as Handler<unknown, Result>)(params, resolve, reject, () => signal?.aborted ?? false);
    });
  return {
    async pull(channel, consumer, { signal, ...options } = {}) {
      const { messages, gap } = await call<Results['pull']>(
        'consumers.pull',
        { ...options, channel, consumer },
        signal,
      );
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
    list: (options) => call<ConsumerList>('consumers', { ...options }),
    reset: async (channel, consumer, position, options) =>
      (await call<{ position: string }>('consumers.reset', { ...options, channel, consumer, position })).position,
    delete: async (channel, consumer, options) =>
      (await call<Results['delete']>('consumers.delete', { ...options, channel, consumer })).deleted,
  };
}
