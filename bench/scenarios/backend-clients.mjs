/** Compares lumesh-client with that of 0.6.0. test/clients/install.sh installs the Python packages of both. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { higher, lower, MEASURE_MS } from '../lib/measure.mjs';
import { temporaryFolder } from '../lib/process.mjs';
import { startLumesh } from '../systems/lumesh.mjs';
import { buildRelease } from '../systems/release.mjs';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const BASELINE = 'lumesh 0.6.0';
const AIMS = { TypeScript: 3, 'Python async': 10, 'Python sync': 1.5 };

/** Returns a function that measures one of the clients in a checkout. */
async function clientsOf(checkout) {
  const outfile = join(temporaryFolder(), 'client.mjs');
  await build({
    entryPoints: [join(checkout, 'clients/typescript/src/index.ts')],
    bundle: true,
    format: 'esm',
    outfile,
  });
  const commands = {
    TypeScript: [process.execPath, 'backend.mjs', outfile],
    'Python async': ['python3', 'backend.py', 'async'],
    'Python sync': ['python3', 'backend.py', 'sync'],
  };
  const env = { PATH: process.env.PATH, PYTHONPATH: join(checkout, 'clients/python/src') };
  return async (client, url) => {
    const [program, ...args] = [...commands[client], url, String(MEASURE_MS / 1000)];
    const { stdout } = await promisify(execFile)(program, args, { cwd: join(ROOT, 'bench/clients'), env });
    const [rate, cpu] = JSON.parse(stdout);
    return { [`${client}/s`]: rate, [`${client} us CPU`]: cpu };
  };
}

async function runRounds(starts, rounds) {
  const releases = await Promise.all(starts.map((start) => start()));
  const node = await startLumesh(1);
  const url = `http://127.0.0.1:${node.apis[0]}`;
  // This warms up the node.
  await releases[0]('TypeScript', url);
  const results = Array.from({ length: rounds }, () => releases.map(() => ({})));
  for (const round of results) {
    for (const client of Object.keys(AIMS))
      for (const [index, measure] of releases.entries()) Object.assign(round[index], await measure(client, url));
  }
  await node.stop();
  return results;
}

export const backendClients = {
  title: 'Backend clients',
  description:
    'One process publishes to one node with the default options of lumesh-client. The synchronous client has one call in flight, and the others have 64.',
  systems: [
    { name: 'lumesh', start: () => clientsOf(ROOT) },
    { name: BASELINE, start: async () => clientsOf(join(await buildRelease('0.6.0'), '../..')) },
  ],
  metrics: Object.fromEntries(
    Object.entries(AIMS).flatMap(([client, limit]) => [
      [`${client}/s`, higher(`${client}: publishes per second`, { aim: { limit, of: BASELINE } })],
      [`${client} us CPU`, lower(`${client}: client CPU µs per publish`)],
    ]),
  ),
  runRounds,
};
