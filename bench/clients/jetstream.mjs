/** A minimal NATS client for JetStream, in which every publish is a request with a response. */
import { connect } from 'node:net';

const INBOX = 'inbox.';

/**
 * Opens a connection. `send(subject, payload, id)` buffers a request until `flush`, and `onResponse(id, response)`
 * receives the parsed response.
 */
export function openRequester(port) {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1');
  let batch = '';
  let input = '';
  const requester = {
    onResponse: () => {},
    send(subject, payload, id) {
      batch += `PUB ${subject} ${INBOX}${id} ${payload.length}\r\n${payload}\r\n`;
    },
    flush() {
      socket.write(batch, 'latin1');
      batch = '';
    },
    close: () => socket.destroy(),
  };
  return new Promise((resolve, reject) => {
    // A response is the line after `MSG`, because JetStream's JSON has no line breaks.
    let id = null;
    socket.once('error', reject).on('data', (text) => {
      const lines = (input + text).split('\r\n');
      input = lines.pop();
      for (const line of lines) {
        if (id !== null) {
          requester.onResponse(id, JSON.parse(line));
          id = null;
        } else if (line.startsWith('MSG ')) id = Number.parseInt(line.slice('MSG '.length + INBOX.length), 10);
        else if (line === 'PING') socket.write('PONG\r\n');
        else if (line === 'PONG') resolve(requester);
        else if (line.startsWith('-ERR')) throw new Error(`NATS refused a command: ${line}`);
      }
    });
    socket.write(`CONNECT {"verbose":false,"pedantic":false,"headers":false}\r\nSUB ${INBOX}* 1\r\nPING\r\n`);
  });
}

/** Opens a connection whose `get(stream, subject)` reads up to 100 messages, and resolves with their number. */
export async function openDirectGetter(port) {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1');
  let pending;
  let input = '';
  let count = 0;
  socket.on('data', (text) => {
    const lines = (input + text).split('\r\n');
    input = lines.pop();
    for (const line of lines) {
      // The headers of a message have no status. Status 204 ends the batch.
      if (line === 'NATS/1.0') count++;
      else if (line.startsWith('NATS/1.0 204')) pending.resolve(count);
      else if (line.startsWith('NATS/1.0 ')) pending.reject(new Error(`a read failed: ${line}`));
      else if (line === 'PING') socket.write('PONG\r\n');
    }
  });
  socket.write(`CONNECT {"verbose":false,"pedantic":false,"headers":true}\r\nSUB got 1\r\n`);
  const get = (stream, subject) =>
    new Promise((resolve, reject) => {
      pending = { resolve, reject };
      count = 0;
      const request = `{"seq":1,"next_by_subj":"${subject}","batch":100}`;
      socket.write(`PUB $JS.API.DIRECT.GET.${stream} got ${request.length}\r\n${request}\r\n`);
    });
  return { get, close: () => socket.destroy() };
}

const PULL_MESSAGES = 5000;

/** Reads `count` messages from the start of a stream with a new pull consumer, and resolves with their number. */
export async function pullAll(port, stream, count) {
  const admin = await openRequester(port);
  const config = { deliver_policy: 'all', ack_policy: 'none', mem_storage: true, num_replicas: 1 };
  const { name, error } = await new Promise((resolve) => {
    admin.onResponse = (_id, response) => resolve(response);
    admin.send(`$JS.API.CONSUMER.CREATE.${stream}`, JSON.stringify({ stream_name: stream, config }), 0);
    admin.flush();
  });
  admin.close();
  if (error) throw new Error(`cannot create a consumer of ${stream}: ${error.description}`);
  const socket = connect({ port, host: '127.0.0.1', noDelay: true });
  const pull = `PUB $JS.API.CONSUMER.MSG.NEXT.${stream}.${name} pulled ${`${PULL_MESSAGES}`.length}\r\n${PULL_MESSAGES}\r\n`;
  socket.write(`CONNECT {"verbose":false,"pedantic":false,"headers":false}\r\nSUB pulled 1\r\n${pull}${pull}`);
  let received = 0;
  let isPayload = false;
  let rest = '';
  for await (const text of socket.setEncoding('latin1')) {
    const lines = (rest + text).split('\r\n');
    rest = lines.pop();
    for (const line of lines) {
      if (isPayload && ++received % PULL_MESSAGES === 0) socket.write(pull);
      else if (line === 'PING') socket.write('PONG\r\n');
      isPayload = !isPayload && line.startsWith('MSG ');
    }
    if (received >= count) break;
  }
  return received;
}
