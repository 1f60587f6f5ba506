/** A device for scenarios without failures. It uses the Centrifuge protocol, never reconnects, and throws on any error. */
import { centrifugeAddress } from './centrifuge.mjs';
import { tokenOf } from './device.mjs';
import { RawClient } from './websocket.mjs';

const [CONNECT, SUBSCRIBE, ACK] = [1, 2, 3];

/**
 * Logs in and subscribes to the user's channel. Calls `events.delivered` for each message, and `events.finished` when the
 * message needs no further work.
 */
export async function openCentrifugeDevice({ addresses, hasConsumers }, user, events) {
  const client = await RawClient.open(centrifugeAddress(addresses[user % addresses.length].port));
  const send = (command) => client.send(JSON.stringify(command));
  const channel = `user:${user}`;
  const data = hasConsumers ? { 'lumesh.consumer': 'phone', 'lumesh.shared': true } : undefined;
  const deliver = ({ data, offset }) => {
    events.delivered(user, data);
    if (hasConsumers) send({ id: ACK, rpc: { method: 'lumesh.ack', data: { channel, offset } } });
    else events.finished();
  };
  return new Promise((resolve) => {
    const receive = ({ id, error, push }) => {
      if (error) throw new Error(`a command for ${channel} failed: ${error.message}`);
      if (id === CONNECT) send({ id: SUBSCRIBE, subscribe: { channel, data } });
      else if (id === SUBSCRIBE) resolve(client);
      else if (id === ACK) events.finished();
      else if (push) deliver(push.pub);
      else send({});
    };
    client.listen((_client, buffer, start, end) => {
      for (const line of buffer.toString('utf8', start, end).trim().split('\n')) receive(JSON.parse(line));
    });
    send({ id: CONNECT, connect: { token: tokenOf(user) } });
  });
}
