/** Subscribes a client of any protocol, and records what its application learns. */
import type { Test } from 'tap';
import type { RunningNode } from '../../../src/node/running-node.js';
import { Arrivals } from '../../support/arrivals.js';
import { PROTOCOLS, type Protocol, sse, webSocket } from './protocols.js';

const named = (name: string): Protocol => PROTOCOLS.find((protocol) => protocol.name === name)!;

/** The protocols, and the variants that report a loss differently. */
export const VARIANTS: readonly Protocol[] = [
  ...PROTOCOLS,
  {
    ...named('WebSocket'),
    name: 'WebSocket with positions',
    subscribe: ({ addresses }, channel, onFrame) =>
      webSocket(`ws://${addresses.clients[0]}/`, [{ op: 'subscribe', channel, positions: true }], onFrame),
    loss: /^{"op":"gap","channel":".+"}$/,
  },
  {
    ...named('Centrifugo'),
    name: 'Centrifugo, unidirectional',
    subscribe: ({ addresses }, channel, onFrame) =>
      sse(
        `http://${addresses.clients[2]}/connection/uni_http_stream`,
        onFrame,
        JSON.stringify({ subs: { [channel]: {} } }),
      ),
    reply: /"connect":/,
    loss: /"disconnect":{"code":3010/,
  },
];

/** Backends get a gap after every partition, whereas clients get one only if their channel is affected. */
export const isBackend = ({ name }: Protocol): boolean => name === 'WebSocket API' || name === 'gRPC';

export const payload = (number: number): string => `"message-${number}-"`;

/** Resolves once subscribed. The events are the number of each message, and `loss` for the protocol's notice or close. */
export async function observe(t: Test, protocol: Protocol, node: Pick<RunningNode, 'addresses'>, channel: string) {
  const events = new Arrivals<number | string>();
  const replies = new Arrivals<string>();
  const { reply, loss } = protocol;
  const client = protocol.subscribe(node as RunningNode, channel, (frame) => {
    const message = /message-(\d+)-/.exec(frame);
    if (message !== null) events.push(Number(message[1]));
    else if (reply.test(frame)) replies.push(frame);
    else if (typeof loss !== 'string' && loss.test(frame)) events.push('loss');
  });
  void client.ended.then((how) => events.push(how === loss ? 'loss' : `ended: ${how}`));
  t.teardown(() => client.destroy());
  await replies.next();
  return events;
}
