import t from 'tap';
import { RevocationFile } from '../../src/storage/files/revocation-file.js';
import { until } from '../until.js';
import { quietLog, startNode } from './cluster.js';
import { callTokens } from './tokens.js';

t.test('Revocations: a node whose heap has no room warns, and refuses new ones', async (t) => {
  const settings = { servers: [], storage: { directory: t.testdir(), bootstrap: 1 } };
  await (await startNode('node-1', settings)).close();
  const times = { revokedAt: Date.now(), expiresAt: Date.now() + 1e6, undoneUpTo: 0, keepUntil: Date.now() + 1e6 };
  await new RevocationFile(settings.storage.directory).write(
    Array.from({ length: 511 }, (_, i) => ({ user: `${i}`, ...times })),
  );
  const logged = [];
  const node = await startNode('node-1', settings, quietLog(logged));
  t.teardown(() => node.close());
  // The node reads its heap size from this option, which leaves room for 512 records.
  process.execArgv.push('--max-old-space-size=1');
  t.teardown(() => void process.execArgv.pop());
  t.match(await callTokens(node, 'revoke', { user: 'ann' }), { user: 'ann' });
  t.match(await callTokens(node, 'revoke', { user: 'bob' }), { c: 104, m: /512 users .* more memory/ });
  await until(() => logged.some(({ fields }) => fields?.capacity === 512));
});
