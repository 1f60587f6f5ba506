/** A user's inbox on JetStream: one subject of the stream `orders0`, and a durable push consumer with three replicas. */
import { randomUUID } from 'node:crypto';
import { BINARY, frame, RawClient } from './websocket.mjs';

/** Opens a WebSocket connection that subscribes to `subject`. Payloads must not contain line breaks. */
async function openConnection(address, subject, onMessage) {
  const client = await RawClient.open(address);
  const send = (text) => client.write(frame(Buffer.from(text), BINARY));
  let [input, header] = ['', null];
  await new Promise((resolve) => {
    client.listen((_client, buffer, start, end) => {
      const lines = (input + buffer.toString('latin1', start, end)).split('\r\n');
      input = lines.pop();
      for (const line of lines) {
        if (header === null && /^H?MSG /.test(line)) header = line.split(' ');
        else if (header?.[0] === 'HMSG') header[0] = line === '' ? 'MSG' : 'HMSG';
        else if (header !== null) {
          onMessage({ subject: header[1], reply: header[3], payload: line });
          header = null;
        } else if (line === 'PING') send('PONG\r\n');
        else if (line === 'PONG') resolve();
        else if (line.startsWith('-ERR')) throw new Error(`NATS refused a command: ${line}`);
      }
    });
    send(`CONNECT {"verbose":false,"headers":true}\r\nSUB ${subject} 1\r\nPING\r\n`);
  });
  return { send, close: () => client.close() };
}

/** Resolves with a backend whose `request` carries a message ID, which JetStream uses like an idempotency key. */
export async function openBackend(address) {
  const pending = new Map();
  const { send, close } = await openConnection(address, 'backend.*', ({ subject, payload }) => {
    pending.get(subject)(JSON.parse(payload));
    pending.delete(subject);
  });
  async function request(subject, value) {
    const [id, body] = [randomUUID(), JSON.stringify(value)];
    const headers = `NATS/1.0\r\nNats-Msg-Id: ${id}\r\n\r\n`;
    send(`HPUB ${subject} backend.${id} ${headers.length} ${headers.length + body.length}\r\n${headers}${body}\r\n`);
    const { error } = await new Promise((resolve) => pending.set(`backend.${id}`, resolve));
    if (error) throw new Error(`${subject} failed: ${error.description}`);
  }
  return { request, close };
}

/** Connects a device that acknowledges each message. `events.finished` is called when the server has confirmed that. */
export async function openJetStreamDevice(backend, address, user, events) {
  const connection = await openConnection(address, `device.${user}`, ({ reply, payload }) => {
    if (payload === '') return events.finished();
    events.delivered(user, JSON.parse(payload));
    connection.send(`PUB ${reply} device.${user} 0\r\n\r\n`);
  });
  const config = {
    durable_name: `user${user}`,
    filter_subject: `orders0.${user}`,
    deliver_subject: `device.${user}`,
    ack_policy: 'all',
    num_replicas: 3,
  };
  await backend.request(`$JS.API.CONSUMER.DURABLE.CREATE.orders0.user${user}`, { stream_name: 'orders0', config });
  return connection;
}
