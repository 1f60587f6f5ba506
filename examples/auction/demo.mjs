/** The backend opens a lot, two users bid, and the winner's order is stored. */
import { Centrifuge } from 'centrifuge';
import { WebSocket } from 'ws';

export async function demo({ backend, clients }, print) {
  const post = async (path, body) =>
    (await fetch(`${backend}${path}`, { method: 'POST', body: JSON.stringify(body) })).json();
  const connect = async (user) => {
    const { token } = await post('/login', { user });
    const client = new Centrifuge(`ws://${clients}/connection/websocket`, { token, websocket: WebSocket });
    client.connect();
    return client;
  };
  const bidders = { Ann: await connect('Ann'), Bob: await connect('Bob') };
  const bid = (user, amount) =>
    bidders[user].rpc('bid', { lot: 'vase', amount }).then(
      () => print(`${user} bids ${amount}`),
      ({ message }) => print(`${user} bids ${amount} (rejected: ${message})`),
    );

  // A node that has just started needs a moment before it can store durable maps.
  let opened;
  do opened = await post('/lots', { lot: 'vase', price: 100, seconds: 600 });
  while (opened.error === 'try again');
  print(`backend: open the vase: ${JSON.stringify(opened)}`);

  const lot = bidders.Ann.newMapSubscription('lot:vase');
  const sold = new Promise((resolve) => lot.on('update', ({ data }) => data.status === 'sold' && resolve(data)));
  lot.subscribe();
  await lot.ready();
  await bid('Ann', 150);
  await bid('Bob', 120);
  await bid('Bob', 200);
  print(`backend: close the vase: ${JSON.stringify(await post('/lots/close', { lot: 'vase' }))}`);
  await bid('Ann', 250);
  const { bidder, price } = await sold;
  print(`Ann sees the vase sold to ${bidder} for ${price}`);
  for (const order of await (await fetch(`${backend}/orders`)).json())
    print(`order: ${order.user} pays ${order.price} for the ${order.lot}`);
  for (const client of Object.values(bidders)) client.disconnect();
  print(`To bid in a browser, open ${backend}/`);
}
