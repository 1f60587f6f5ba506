/** Tests the validation of forwarding rules and webhook consumers. */
import t from 'tap';
import { crossValidate } from '../../src/config/cross-validation.js';
import { schema } from '../../src/config/schema.js';

function problems({ forward = [{ to: 'push' }], source = {}, target = {}, ...settings }) {
  const history = [
    { channels: ['user:*'], durable: true, forward, ...source },
    { channels: ['push'], durable: true, ...target },
  ];
  const config = schema.parse({
    storage: { directory: 'data' },
    clients: { subscribe: ['user:{user}'] },
    history,
    ...settings,
  });
  return crossValidate(config).map(({ path, text }) => `${path}: ${text}`);
}

t.test('Forwarding rules: need two ordinary durable channels and a delay below the TTL', async (t) => {
  t.strictSame(problems({}), []);
  t.match(problems({ source: { durable: false } }), [/^history.0.forward: requires/]);
  t.match(problems({ target: { durable: false } }), [/^history.0.forward.0.to: "push" is not durable/]);
  t.match(problems({ target: { map: {} } }), [/is a map/]);
  t.match(problems({ forward: [{ to: 'user:all' }], clients: { subscribe: [] } }), [/a target cannot forward/]);
  t.match(problems({ forward: [{ to: 'push' }, { to: 'push' }] }), [/listed twice/]);
  t.match(problems({ forward: [{ to: 'push', unacknowledgedSeconds: 300 }] }), [/below ttlSeconds/]);
  t.match(problems({ forward: [{ to: 'push', consumers: ['phone'] }] }), [/no effect/]);
});

t.test('Forwarding rules: clients must have no access to the target or its dead letters', async (t) => {
  const pusher = (channelPrefix) => ({
    servers: [{ protocol: 'pusher', apps: [{ id: '1', key: 'k', secret: 's', channelPrefix }] }],
  });
  for (const settings of [
    { clients: {} },
    { clients: { subscribe: ['{user}'] } },
    { clients: { subscribe: ['*:{user}'] } },
    { clients: { subscribe: [], publish: ['p*'] } },
    { servers: [{ options: [{ name: 'subscribe', value: 'news.*,pu*' }] }] },
    { servers: [{ options: [{ name: 'inherit_clients', value: false }] }] },
    pusher(''),
  ])
    t.match(problems(settings), [/would hold the messages of all users/], JSON.stringify(settings));
  t.strictSame(problems(pusher('app:')), []);
  t.strictSame(problems({ clients: {}, servers: [{ entry: 'own.lua' }] }), []);
});
