/** A failed call of Centrifugo's server API has status 200, so the node reports it to operators. */
import t from 'tap';
import { quietLog, startNode } from '../../node/cluster.js';
import { callApi } from './map-copy.js';

t.test('Server API: logs a failed call, and lists a failed publish among the refusals', async (t) => {
  const logged: { level: string; message: string; fields?: unknown }[] = [];
  const access = { users: [{ username: 'shop', password: 'a key' }] };
  const node = await startNode('node-1', { access, servers: [] }, quietLog(logged));
  t.teardown(() => node.close());
  const call = (method: string, request: object) => callApi(node.addresses.api, method, request, 'a key');
  const channels = Array.from({ length: 1001 }, (_, i) => `user-${i}`);
  await call('broadcast', { channels: channels.slice(1), data: 'private text' });
  for (let i = 0; i < 2; i++)
    t.match(await call('broadcast', { channels, data: 'private text' }), { error: { code: 107 } });
  await call('broadcast', { channels: ['a', 'b c'], data: 'private text' });
  await call('batch', { commands: [{ publish: { channel: 'd', data: 'private text', version: 1 } }] });
  await call('history', { channel: 'e' });

  const tooMany = 'bad request: at most 1000 channels at once (api.centrifugoBroadcastChannels), not 1001';
  t.match(
    logged.filter(({ message }) => message.includes('server API')),
    [
      { level: 'warn', fields: { method: 'broadcast', code: 107, error: tooMany, user: 'shop', address: '127.0.0.1' } },
      { fields: { method: 'publish', code: 108, channel: 'd' } },
      { fields: { method: 'history', code: 108, channel: 'e' } },
    ],
    'a repeated failure is logged once',
  );
  const headers = { authorization: 'Bearer shop:a key' };
  const { refusals } = await (await fetch(`http://${node.addresses.api}/v2/refusals.list`, { headers })).json();
  const text = `broadcast in the Centrifugo server API by shop: ${tooMany}`;
  t.match(
    refusals.sort((a, b) => a.channel.localeCompare(b.channel)),
    [
      { action: 'publish', reason: 'limit', address: '127.0.0.1', text, occurrences: 2 },
      { action: 'publish', reason: 'bad_request', channel: 'b c' },
      { action: 'publish', reason: 'bad_request', channel: 'd' },
    ],
  );
  t.notMatch(JSON.stringify([logged, refusals]), 'private text');
});
