/** Starts lumesh with a Pusher listener, and implements a minimal Pusher subscriber. */
import { startLumesh } from './lumesh.mjs';

export async function startPusherAdapter(count = 1) {
  const apps = [{ id: '1', key: 'key', secret: 'secret' }];
  const lumesh = await startLumesh(count, {}, { protocol: 'pusher', apps });
  return { ...lumesh, subscribe, address: (node) => ({ ...lumesh.address(node), path: '/app/key?protocol=7' }) };
}

/** After the confirmation, `client.onMessage` receives the data of each event. */
function subscribe(client, channel) {
  const head = `{"event":"message","channel":"${channel}","data":"`.length;
  const tail = '"}'.length;
  return new Promise((resolve, reject) => {
    client.listen((_client, buffer, start, end) => {
      const { event, data } = JSON.parse(buffer.toString('utf8', start, end));
      if (event === 'pusher:connection_established') return;
      if (event !== 'pusher_internal:subscription_succeeded') return reject(new Error(JSON.stringify(data)));
      client.onFrame = (_, bytes, from, to) => client.onMessage(client, bytes, from + head, to - tail);
      resolve();
    });
    client.send(JSON.stringify({ event: 'pusher:subscribe', data: { channel } }));
  });
}
