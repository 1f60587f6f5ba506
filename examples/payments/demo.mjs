/** A member receives a committed payment but not one that was rolled back, and is then removed from the team. */
import { Centrifuge, UnauthorizedError } from 'centrifuge';
import { WebSocket } from 'ws';

const next = (emitter, event) => new Promise((resolve) => emitter.once(event, resolve));

export async function demo({ backend, clients }, print) {
  const request = async (user, path, body) => {
    const options = body && { method: 'POST', body: JSON.stringify(body) };
    return (await fetch(`${backend}${path}?team=globex&user=${user}`, options)).json();
  };
  const getToken = async () => {
    const { token, error } = await request('eve', '/token');
    if (error) throw new UnauthorizedError(error);
    return token;
  };
  const eve = new Centrifuge(`ws://${clients}/connection/websocket`, { getToken, websocket: WebSocket });
  const subscription = eve.newSubscription('team:globex');
  subscription.subscribe();
  eve.connect();
  await next(subscription, 'subscribed');

  const published = next(subscription, 'publication');
  const { error } = await request('dan', '/payments/rolled-back', { customer: 'Hill Farm', cents: 9900 });
  print(`Dan adds a payment from Hill Farm: ${error}`);
  const { version } = await request('dan', '/payments', { customer: 'Lake Garage', cents: 4200 });
  print(`Dan adds a payment from Lake Garage: committed as version ${version}`);
  const { data } = await published;
  print(`Eve receives version ${data.version}: ${data.payment.cents} cents from ${data.payment.customer}`);

  const disconnected = next(eve, 'disconnected');
  await request('dan', '/members', { name: 'eve', active: false });
  print(`Dan removes Eve, who is disconnected: ${(await disconnected).reason}`);
  print(`To see the dashboard, open ${backend}/`);
}
