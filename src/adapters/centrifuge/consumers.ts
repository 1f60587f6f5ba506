/**
 * Named consumers for Centrifugo clients, whose protocol has no such feature. A client names its consumer in the data of
 * a subscribe, and acknowledges with an RPC that the script does not see.
 */

import { validateConsumerOptions } from '../../core/history/consumers/protocol.js';
import type { ConsumerOptions, SubscriptionEnd } from '../../core/message.js';
import { parseJsonObject } from '../../wire/json-input.js';
import { ACK_METHOD, type Client } from './client.js';
import { badRequest, type DisconnectCode, ERRORS, type ErrorCode, UNSUBSCRIBES } from './codes.js';
import type { Mesh } from './deps.js';
import { Payload } from './wire/payload.js';

const NAME_FIELD = 'lumesh.consumer';
const START_FIELD = 'lumesh.start';
const SHARED_FIELD = 'lumesh.shared';
const ACKS_FIELD = 'lumesh.acks';
const NOTICE_FIELD = 'lumesh.acknowledged';

/** Clients subscribe again after a code of 2500 or more. */
const END_CODES: Readonly<Record<SubscriptionEnd, DisconnectCode>> = {
  replaced: { code: 2100, reason: 'consumer replaced' },
  deleted: { code: 2101, reason: 'consumer deleted' },
  reset: UNSUBSCRIBES.insufficientState,
  kind_changed: UNSUBSCRIBES.insufficientState,
  interrupted: UNSUBSCRIBES.insufficientState,
};

function fieldsOf(payload: Payload | null | undefined): Readonly<Record<string, unknown>> {
  if (!payload) return {};
  const bytes = Buffer.from(payload.data.buffer, payload.data.byteOffset, payload.data.length);
  return parseJsonObject(bytes.toString()) ?? {};
}

/** Returns the consumer that the data of a subscribe names, if any. `end` must unsubscribe the client with the code. */
export function consumerOf(
  client: Client,
  channel: string,
  data: Payload | null | undefined,
  end: (code: DisconnectCode) => void,
): ConsumerOptions | ErrorCode | undefined {
  const { [NAME_FIELD]: name, [START_FIELD]: start, [SHARED_FIELD]: shared, [ACKS_FIELD]: acks } = fieldsOf(data);
  const problem = validateConsumerOptions(name, start, [], shared, acks);
  if (problem !== null) return badRequest(problem);
  if (name === undefined) return undefined;
  const { user } = client;
  if (user === '') return { ...ERRORS.permissionDenied, message: 'a consumer requires a user ID' };
  const onAdvance: ConsumerOptions['onAdvance'] = ({ offset }) =>
    client.write({
      push: { message: { data: Payload.ofText(JSON.stringify({ [NOTICE_FIELD]: { channel, offset } })) } },
    });
  return {
    name: name as string,
    user,
    start: start as ConsumerOptions['start'],
    shared: shared === true,
    onAdvance: acks ? onAdvance : undefined,
    // The subscribe reply reports a gap as `recovered: false`.
    notify: (event) => event === 'gap' || end(END_CODES[event]),
  };
}

/** Handles the RPC with the data `{ channel, offset }`. The subscription ends if the history is reset, so no epoch is needed. */
export function acknowledge(mesh: Mesh, client: Client, id: number, data: Payload | null): void {
  const { channel, offset } = fieldsOf(data);
  if (typeof channel !== 'string' || typeof offset !== 'number' || !Number.isSafeInteger(offset) || offset < 0)
    return client.fail(id, badRequest(`${ACK_METHOD} takes the channel and the offset of a publication`));
  const release = client.overlapAck();
  mesh.acknowledge(client.socket, channel, { epoch: '', offset }, (outcome) => {
    if (outcome.ok) client.reply(id, 'rpc', {});
    else client.fail(id, outcome.reason === 'unavailable' ? ERRORS.internal : badRequest(outcome.text));
    release();
  });
}
