/** Reads the channels that a release wrote into a fixture, through the Centrifugo server API. */
import { until } from '../support/until.js';

const FIXTURE_CHANNELS = ['orders', 'purged', 'emptied'];

/** Calls the Centrifugo server API, and returns the result or undefined. */
export async function callApi(api: string, method: string, body: object) {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`http://${api}/api/${method}`, { method: 'POST', headers, body: JSON.stringify(body) });
  return JSON.parse(await response.text()).result;
}

/** Returns the messages, tags and position of each channel, once the node serves them. */
export async function historiesOf(api: string): Promise<object[]> {
  const read = (channel: string) => callApi(api, 'history', { channel, limit: -1 });
  await until(async () => (await read('orders')) !== undefined, 'durable channels are available');
  return Promise.all(FIXTURE_CHANNELS.map(read));
}
