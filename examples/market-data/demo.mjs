/** A visitor watches prices. Two traders authenticate, and each receives only their own orders. */
import { Client } from '../client.mjs';

export async function demo({ clients, backend }, print) {
  const post = async (path, body) =>
    (await fetch(backend + path, { method: 'POST', body: JSON.stringify(body) })).json();

  const visitor = await Client.open(clients);
  await visitor.ask({ op: 'subscribe', channels: ['ticker:BTC-USD', 'ticker:ETH-USD'] });
  for (const symbol of ['BTC-USD', 'ETH-USD']) {
    const { price } = await visitor.next({ op: 'tick', symbol });
    print(`visitor: ${symbol} is at ${price}`);
  }
  const refused = await visitor.ask({ op: 'subscribe', channels: ['orders'] });
  print(`visitor: cannot subscribe to orders: ${refused.error}`);
  const forged = await visitor.ask({ op: 'auth', token: 'eyJhbGciOiJub25lIn0.eyJzdWIiOiI3In0.' });
  print(`visitor: a forged token is ${forged.error ? 'rejected' : 'ACCEPTED'}`);

  const traders = {};
  for (const uid of ['7', '8']) {
    const trader = await Client.open(clients);
    const { token } = await post('/token', { uid });
    const auth = await trader.ask({ op: 'auth', token });
    await trader.ask({ op: 'subscribe', channels: ['orders'] });
    print(`trader ${auth.uid}: signed in`);
    traders[uid] = trader;
  }
  await post('/orders', { uid: '7', symbol: 'BTC-USD', amount: 2 });
  await post('/orders', { uid: '8', symbol: 'XAU-USD', amount: 5 });
  for (const uid of ['7', '8']) {
    const { id, symbol, amount, state } = await traders[uid].next({ op: 'order' });
    print(`trader ${uid}: order ${id}, ${amount} ${symbol}, ${state}`);
    traders[uid].close();
  }
  visitor.close();
}
