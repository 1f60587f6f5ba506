/** The stored form of durable maps. If this test fails, fix the code and not the fixture. */
import { cpSync } from 'node:fs';
import { tmpdir } from 'node:os';
import t from 'tap';
import { verifyStore } from '../../../src/storage/offline/verify.js';
import { embeddedNode } from '../../library/embedded.js';
import { backUp } from '../../storage/snapshot-copy.js';
import { open } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';

t.test('Stored maps: a node reads the snapshots, changes and clear of the fixture', async (t) => {
  const directory = temporaryDirectory(t);
  cpSync(new URL('../../fixtures/maps/data', import.meta.url), directory, { recursive: true });
  const node = await embeddedNode(t, {
    node: { id: 'node-1' },
    storage: { directory },
    history: [{ channels: ['board', 'cleared'], durable: true, map: {} }],
  });
  const read = async (channel: string) => {
    await until(() => node.map.get(channel).then(Boolean, () => false), `${channel} is readable`);
    const { entries } = await node.map.get(channel);
    return Object.fromEntries([...entries].map(([key, value]) => [key, value.binary ? [...value.data] : value.text()]));
  };
  t.strictSame(await read('board'), { clé: 'in the snapshot', bytes: [0, 255], later: 'after the snapshot' });
  t.strictSame(await read('cleared'), { after: 'the clear' });
  for (const key of ['clé', 'later'])
    t.match(await node.map.set('board', key, 'old', { version: 7, versionEpoch: 'e' }), { reason: 'version' }, key);
  await node.close();
});

t.test('Stored maps: the verification of a backup counts no messages, even if TMPDIR is not writable', async (t) => {
  const [directory, target] = [temporaryDirectory(t), temporaryDirectory(t)];
  cpSync(new URL('../../fixtures/maps/data', import.meta.url), directory, { recursive: true });
  const store = await open(directory);
  const counts = { messages: 0, mapEntries: store.totals.entries };
  await backUp(store, target);
  await store.close();
  const original = tmpdir();
  t.teardown(() => Object.assign(process.env, { TMPDIR: original }));
  process.env.TMPDIR = `${directory}/missing`;
  t.hasStrict((await verifyStore(target)).summary, counts);
});
