/** Checks the page size of the list commands. Each page costs the nodes a scan, so `--all` asks for large ones. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import t from 'tap';
import { startNode } from '../../node/cluster.js';
import { callTokens } from '../../node/tokens.js';
import { MAIN, NODE } from '../../support/program.js';

t.test('lumesh revocations: --all fetches large pages, unless --limit is given', async (t) => {
  const node = await startNode('node-1', {});
  t.teardown(() => node.close());
  for (let i = 0; i < 101; i++) await callTokens(node, 'revoke', { user: `user-${i}` });
  async function pageSizes(...flags: string[]): Promise<number[]> {
    const args = [MAIN, 'revocations', '--api', node.addresses.api, '--json', ...flags];
    const { stdout } = await promisify(execFile)(NODE, args);
    const lines = stdout.trim().split('\n');
    return lines.map((line) => JSON.parse(line).revocations.length);
  }
  t.strictSame(await pageSizes(), [100]);
  t.strictSame(await pageSizes('--all'), [101]);
  t.strictSame(await pageSizes('--all', '--limit', '60'), [60, 41]);
});
