/** A minimal client for the Centrifuge JSON protocol, used against both Centrifugo and lumesh. */
import { textFrame } from './websocket.mjs';

const PATH = '/connection/websocket';
const QUOTE = 34;
/** Both ping and pong are `{}`. */
const PONG = textFrame('{}');

export const centrifugeAddress = (port) => ({ port, path: PATH });

/** Connects and sends one frame per subscribe. `client.onMessage` then receives each publication's data without its quotes. */
export function subscribeCentrifuge(client, channels) {
  return new Promise((resolve, reject) => {
    const head = `{"push":{"channel":"${channels[0]}","pub":{"data":"`.length;
    let left = channels.length;
    const tail = '"}}}\n'.length;
    client.onFrame = (_client, buffer, from, end) => {
      if (end - from === 2) return client.write(PONG);
      // A frame contains one or more publications, one per line.
      for (let at = from; at < end;) {
        const start = at + head;
        let over = start;
        while (buffer[over] !== QUOTE) over++;
        client.onMessage(client, buffer, start, over);
        at = over + tail;
      }
    };
    const receivePublications = client.onFrame;
    client.onFrame = (_client, buffer, from, end) => {
      const answer = buffer.toString('utf8', from, end);
      if (answer.includes('"error"')) reject(new Error(answer));
      left -= answer.split('"subscribe":{').length - 1;
      if (left > 0) return;
      client.onFrame = receivePublications;
      resolve();
    };
    client.write(textFrame('{"id":1,"connect":{}}'));
    for (const [i, channel] of channels.entries())
      client.write(textFrame(`{"id":${i + 2},"subscribe":{"channel":"${channel}"}}`));
  });
}
