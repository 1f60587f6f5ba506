import { join } from 'node:path';
import t from 'tap';
import { loadConfig } from '../../../src/config/load.js';
import { checkScripts } from '../../../src/node/check-script.js';
import { APP, listener } from './harness.js';

const load = (servers: object[], rest = {}) => loadConfig({ settings: { servers, ...rest } });

t.test('Pusher settings: incomplete and conflicting apps are refused', async (t) => {
  const other = { id: '2', key: 'key-2', secret: 's', channelPrefix: 'two.' };
  t.throws(() => load([listener()]), /servers.0.apps/);
  t.throws(() => load([{ apps: [APP] }]), /servers.0.apps/);
  t.throws(() => load([listener({ ...APP, secret: '' })]), /apps.0.secret/);
  t.throws(() => load([listener({ ...APP, channelPrefix: '*' })]), /apps.0.channelPrefix/);
  for (const [name, value] of Object.entries({ id: APP.id, key: APP.key, channelPrefix: '' }))
    t.throws(() => load([listener(APP), listener({ ...other, [name]: value })]), new RegExp(`1.apps.0.${name}`));
  t.throws(() => load([listener(APP)], { history: [{ channels: ['presence-a*'] }] }), /history.0.channels.0/);
  const large = { ...APP, limits: { maxDataBytes: 2_000_000 } };
  t.throws(() => load([listener(large)], { cluster: { maxFrameBytes: 2_000_000 } }), /limits.maxDataBytes/);
  t.equal(load([listener(APP), listener(APP, other)]).config.servers.length, 2, 'listeners may share an app');
});

t.test('Pusher settings: a secret can come from a file, and the bundled script passes the check', async (t) => {
  const secretFile = join(t.testdir({ secret: 'from-file\n' }), 'secret');
  const loaded = load([listener({ id: 1, key: 'k', secretFile })]);
  t.match(loaded.config.servers[0].apps[0], { id: '1', secret: 'from-file' });
  t.strictSame(await checkScripts(loaded), { problems: [], warnings: [] });
});
