/** A single node's `storage.bootstrap` causes a warning in a cluster. */
import t from 'tap';
import { checkConfig } from '../../../../src/cli/config-command.js';
import { quietLog, startNode } from '../../../node/cluster.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { claimPort } from '../../../support/ports.js';
import { until } from '../../../support/until.js';

const port = await claimPort();
const cluster = { port, seeds: [`127.0.0.1:${port}`] };
const storage = { directory: temporaryDirectory(t), bootstrap: 1 };
const isWarning = (text: string): boolean => text.includes('storage.bootstrap is 1');

t.test('Bootstrap: config check warns about the value 1 only together with seeds', async (t) => {
  const warns = async (settings): Promise<boolean> => {
    const lines: string[] = [];
    const print = (line: string) => void lines.push(line);
    await checkConfig({ settings: { servers: [], ...settings } }, print, print);
    return lines.some(isWarning);
  };
  t.ok(await warns({ cluster, storage }));
  t.notOk(await warns({ storage }));
  t.notOk(await warns({ cluster, storage: { ...storage, bootstrap: 3 } }));
});

async function countWarnings(settings): Promise<number> {
  const lines: { level: string; message: string }[] = [];
  const node = await startNode('a', { servers: [], ...settings }, quietLog(lines));
  await until(() => node.mesh.storage.status()?.state === 'settled');
  await node.close();
  return lines.filter(({ message }) => isWarning(message)).length;
}

t.test('Bootstrap: a node with other seeds warns only while its data directory is new', async (t) => {
  const seeds = [...cluster.seeds, `127.0.0.1:${await claimPort()}`];
  for (const expected of [1, 0]) t.equal(await countWarnings({ cluster: { port, seeds }, storage }), expected);
});

t.test('Bootstrap: a node that is its own only seed does not warn', async (t) => {
  t.equal(await countWarnings({ cluster, storage: { ...storage, directory: temporaryDirectory(t) } }), 0);
});
