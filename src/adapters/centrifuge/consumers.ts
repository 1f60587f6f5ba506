/**
 * Named consumers for Centrifugo clients, whose protocol has no such feature. A client names its consumer in the data of
 * a subscribe, and acknowledges with an RPC that the script does not see.
 */

import { unreadFields } from '../../core/history/consumers/client/unread.js';
import { validateConsumerOptions } from '../../core/history/consumers/protocol.js';
import type { ConsumerOptions, RecoveryResult, SubscriptionEnd } from '../../core/message/message.js';
import { parseJsonObject } from '../../wire/json-input.js';
import { ACK_METHOD, type Client } from './client.js';
import { badRequest, type DisconnectCode, ERRORS, type ErrorCode, notAvailable, UNSUBSCRIBES } from './codes.js';
import type { Mesh } from './deps.js';
import type { SubscribeParams } from './subscription.js';
import { Payload } from './wire/payload.js';

const NAME_FIELD = 'lumesh.consumer';
const START_FIELD = 'lumesh.start';
const SHARED_FIELD = 'lumesh.shared';
const ACKS_FIELD = 'lumesh.acks';
const REPLAY_FIELD = 'lumesh.replay';
const BADGE_FIELD = 'lumesh.badge';
const CREATED_FIELD = 'lumesh.created';
const UNREAD_FIELD = 'lumesh.unread';
const NOTICE_FIELD = 'lumesh.acknowledged';

/** Clients subscribe again after a code of 2500 or more. */
const END_CODES: Readonly<Record<SubscriptionEnd, DisconnectCode>> = {
  replaced: { code: 2100, reason: 'consumer replaced' },
  deleted: { code: 2101, reason: 'consumer deleted' },
  reset: UNSUBSCRIBES.insufficientState,
  kind_changed: UNSUBSCRIBES.insufficientState,
  interrupted: UNSUBSCRIBES.insufficientState,
};

const textOf = ({ data }: Payload): string => Buffer.from(data.buffer, data.byteOffset, data.length).toString();

function fieldsOf(payload: Payload | null | undefined): Readonly<Record<string, unknown>> {
  return (payload && parseJsonObject(textOf(payload))) ?? {};
}

/** Returns the `data` of a subscribe result. The unread count of a consumer is added to the data of the grant. */
export function resultData(granted: Payload | null, history: RecoveryResult | undefined): Payload | undefined {
  if (!history?.backlog && !history?.badge && !history?.created) return granted ?? undefined;
  if (granted !== null && parseJsonObject(textOf(granted)) === null) return granted;
  const counts = JSON.stringify({
    [UNREAD_FIELD]: unreadFields(history, history.position).unread,
    [NOTICE_FIELD]: history.backlog?.acknowledged.offset,
    [BADGE_FIELD]: history.badge?.count,
    [CREATED_FIELD]: history.created,
  });
  // The members are copied as text, so that large numbers keep their digits.
  const members = granted === null ? '' : textOf(granted).trim().slice(1, -1).trim();
  return Payload.ofText(members === '' ? counts : `{${members},${counts.slice(1)}`);
}

/** Returns the consumer that the data of a subscribe names, if any. `end` must unsubscribe the client with the code. */
export function consumerOf(
  client: Client,
  channel: string,
  { request, grant }: SubscribeParams,
  end: (code: DisconnectCode) => void,
): ConsumerOptions | ErrorCode | undefined {
  const fields = fieldsOf(request?.data);
  const { [NAME_FIELD]: name, [START_FIELD]: start, [SHARED_FIELD]: shared, [ACKS_FIELD]: acks } = fields;
  const { [REPLAY_FIELD]: replay, [BADGE_FIELD]: badge } = fields;
  const problem = validateConsumerOptions({ name, start, shared, acks, replay, badge }, []);
  if (problem !== null) return badRequest(problem);
  if (name === undefined) return undefined;
  const { user } = client;
  if (user === '') return { ...ERRORS.permissionDenied, message: 'a consumer requires a user ID' };
  if ((replay === false || badge) && grant.data !== null && parseJsonObject(textOf(grant.data)) === null)
    return notAvailable(
      `${badge ? BADGE_FIELD : REPLAY_FIELD}, because the data that the server attaches to this channel is not a JSON object`,
    );
  const send = (notice: object) =>
    client.write({ push: { message: { data: Payload.ofText(JSON.stringify(notice)) } } });
  return {
    name: name as string,
    user,
    start: start as ConsumerOptions['start'],
    shared: shared === true,
    replay: replay !== false,
    onAdvance: acks ? ({ offset }) => send({ [NOTICE_FIELD]: { channel, offset } }) : undefined,
    onBadge: badge ? (count) => send({ [BADGE_FIELD]: { channel, count } }) : undefined,
    // The subscribe reply reports a gap as `recovered: false`.
    notify: (event) => event === 'gap' || end(END_CODES[event]),
  };
}

/**
 * Handles the RPC with the data `{ channel, offset }`. It needs no epoch, because the subscription ends if the history is
 * reset, and `whenSubscribed` refuses the offsets that a client sends before it learns of an earlier reset.
 */
export function acknowledge(mesh: Mesh, client: Client, id: number, data: Payload | null): void {
  const { channel, offset } = fieldsOf(data);
  if (typeof channel !== 'string' || typeof offset !== 'number' || !Number.isSafeInteger(offset) || offset < 0)
    return client.fail(id, badRequest(`${ACK_METHOD} takes the channel and the offset of a publication`));
  client.whenSubscribed(id, channel, () => advance(mesh, client, id, channel, offset));
}

function advance(mesh: Mesh, client: Client, id: number, channel: string, offset: number): void {
  const release = client.overlapAck();
  mesh.subscriptions.acknowledge(client.socket, channel, { epoch: '', offset }, (outcome) => {
    if (outcome.ok) client.reply(id, 'rpc', {});
    else client.fail(id, outcome.reason === 'unavailable' ? ERRORS.internal : badRequest(outcome.text));
    release();
  });
}
