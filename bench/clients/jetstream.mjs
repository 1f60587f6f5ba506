/** A minimal NATS client for JetStream, in which every publish is a request with a response. */
import { connect } from 'node:net';

const INBOX = 'inbox.';

/**
 * Opens a connection. `send(subject, payload, id, messageId)` buffers a request until `flush`, and
 * `onResponse(id, response)` receives the parsed response. A message ID requires `headers`.
 */
export function openRequester(port, { headers = false } = {}) {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1');
  let batch = '';
  let input = '';
  const requester = {
    onResponse: () => {},
    send(subject, payload, id, messageId) {
      if (messageId === undefined) batch += `PUB ${subject} ${INBOX}${id} ${payload.length}\r\n${payload}\r\n`;
      else {
        const header = `NATS/1.0\r\nNats-Msg-Id: ${messageId}\r\n\r\n`;
        batch += `HPUB ${subject} ${INBOX}${id} ${header.length} ${header.length + payload.length}\r\n${header}${payload}\r\n`;
      }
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
    socket.write(`CONNECT {"verbose":false,"pedantic":false,"headers":${headers}}\r\nSUB ${INBOX}* 1\r\nPING\r\n`);
  });
}
