/** Ann logs in on three devices and Bob on one. The backend sends each user a message. */
import { Client } from '../client.mjs';

export async function demo({ clients, backend }, print) {
  const login = async (device, token) => {
    const client = await Client.open(clients);
    const { success, name, error } = await client.ask({ op: 'login', token });
    print(success ? `${device}: logged in as ${name}` : `${device}: rejected: ${error}`);
    return client;
  };
  const phone = await login('phone', 'token-ann');
  const pc = await login('pc', 'token-ann');
  const tablet = await login('tablet', 'token-ann');
  const bob = await login("Bob's phone", 'token-bob');
  const intruder = await login('intruder', 'invalid-token');

  const send = async (uid, text) => {
    const body = JSON.stringify({ uid, text });
    const { devices } = await (await fetch(`${backend}/messages`, { method: 'POST', body })).json();
    print(`backend: "${text}" to user ${uid} reached ${devices} device(s)`);
  };
  await send(1001, 'Your parcel has arrived');
  for (const [name, device] of Object.entries({ phone, pc, tablet })) {
    print(`${name}: got "${(await device.next({ op: 'message' })).text}"`);
  }
  await send(1002, 'Hello Bob');
  print(`Bob's phone: got "${(await bob.next({ op: 'message' })).text}"`);
  for (const client of [phone, pc, tablet, bob, intruder]) client.close();
}
