/** Ann's three devices are online at different times, and each one continues where it stopped. */
import { Client } from '../client.mjs';

const user = 'ann';
const channel = `user:${user}`;

export async function demo({ clients, backend }, print) {
  const post = async (path, body) =>
    (await fetch(`${backend}${path}`, { method: 'POST', body: JSON.stringify({ user, ...body }) })).json();
  const { token } = await post('/login');

  const connect = async (name) => {
    const client = await Client.open(clients, `/?token=${token}`);
    // With `shared`, a second tab on the same device does not replace the first.
    await client.ask({ op: 'subscribe', channel, consumer: name, shared: true });
    print(`${name}: online`);
    return {
      /** Shows messages, and acknowledges the last one, which covers the others. */
      async read(count) {
        let message;
        for (let i = 0; i < count; i++) {
          message = await client.next({ op: 'message' });
          print(`${name}: got "${message.data}"`);
        }
        await client.ask({ op: 'ack', channel, position: message.position });
      },
      disconnect() {
        client.close();
        print(`${name}: offline`);
      },
    };
  };
  const send = async (text, ...online) => {
    const { position } = await post('/messages', { text });
    for (const device of online) await device.read(1);
    const { needsPush } = await post('/needs-push', { position });
    print(`backend: "${text}" needs ${needsPush ? 'a' : 'no'} push notification`);
  };

  const phone = await connect('phone');
  const tablet = await connect('tablet');
  await send('Order confirmed', phone, tablet);
  phone.disconnect();
  await send('Order shipped', tablet);
  tablet.disconnect();
  await send('Order delivered');

  for (const [name, missed] of Object.entries({ phone: 2, tablet: 1, laptop: 3 })) {
    const device = await connect(name);
    await device.read(missed);
    device.disconnect();
  }
}
