/** Checks that a proxy limits neither the duration nor the size of a gRPC stream. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Test } from 'tap';
import { until } from '../../../support/until.js';
import type { ReverseProxy } from './deployment.js';
import { connectGrpc, loginAs } from './grpc.js';

/** Longer than the timeouts that the proxies have by default, and than those of the examples for clients. */
const IDLE_MS = 80_000;
/** Together, these messages exceed the 1 MB that nginx allows by default. */
const MESSAGES = 20;
const DATA = Buffer.alloc(60_000, 'x');
/** Round robin puts these streams on different nodes, so that some of them outlast the faults of one node. */
const STREAMS = 4;

/** Opens idle streams. The returned function waits until they are old enough, and then sends messages through them. */
export function openIdleStreams(t: Test, { name, address }: ReverseProxy): (t: Test) => Promise<void> {
  const client = connectGrpc(address);
  t.teardown(() => client.close());
  const channel = `idle.${name}`;
  const open = (start: () => NodeJS.ReadableStream) =>
    Array.from({ length: STREAMS }, () => {
      const stream = { call: start(), received: 0, error: '' };
      stream.call.on('data', ({ error }) => error || stream.received++);
      stream.call.on('error', ({ message }) => (stream.error = message));
      t.teardown(() => stream.call.cancel());
      return stream;
    });
  const subscribing = open(() => client.Subscribe({ channels: [channel] }, loginAs('admin')));
  const publishing = open(() => client.PublishStream(loginAs('backend')));
  const isOld = delay(IDLE_MS, null, { ref: false });
  return async (t) => {
    await isOld;
    for (const { call } of publishing.filter(({ error }) => !error))
      for (let id = 0; id < MESSAGES; id++) call.write({ id, channel: id === 0 ? channel : 'unused', data: DATA });
    for (const [method, streams] of Object.entries({ PublishStream: publishing, Subscribe: subscribing })) {
      const isComplete = () => streams.some(({ received }) => received >= (method === 'Subscribe' ? 1 : MESSAGES));
      await until(() => isComplete() || streams.every(({ error }) => error), `${name} forwards ${method}`);
      if (!t.ok(isComplete(), `${name}: ${method}`, { errors: streams.map(({ error }) => error) })) return;
    }
  };
}
