/** Runs the scenarios and driver programs that each release has in test/clients against the current backend clients. */
import { execFileSync } from 'node:child_process';
import { readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import t from 'tap';
import { temporaryDirectory } from '../directories.js';
import { missing } from '../missing.js';
import { NODE } from '../program.js';
import { baselineMissing, CHECKOUT, COMMITS, RELEASES } from './baseline.js';

/** The scenarios that assert a result that has changed on purpose. docs/upgrading.md explains each change. */
const CHANGED = {
  // A proxy's long Retry-After no longer fails a call at once.
  '0.7.0': ['tries the next address after any failure of a proxy'],
};

/** Compiles a release's tests beside the current ones, whose helpers start the nodes, and imports them. */
async function importTests(t, release) {
  const root = temporaryDirectory(t);
  const archive = execFileSync('git', ['-C', CHECKOUT, 'archive', COMMITS[release], 'test/clients']);
  execFileSync('tar', ['-x', '-f', '-'], { cwd: root, input: archive });
  for (const path of ['clients', 'test/api']) symlinkSync(join(CHECKOUT, path), join(root, path));
  const [source, outdir] = [join(root, 'test/clients'), join(CHECKOUT, `build/test/clients-${release}`)];
  await build({
    entryPoints: readdirSync(source).flatMap((name) => (/(?<!\.test)\.ts$/.test(name) ? join(source, name) : [])),
    outdir,
    define: { 'import.meta.url': JSON.stringify(pathToFileURL(`${source}/`).href) },
  });
  const load = (name) => import(pathToFileURL(join(outdir, name)).href);
  return { ...(await load('scenarios.js')), ...(await load('driver.js')) };
}

for (const release of RELEASES.slice(RELEASES.indexOf('0.6.0')))
  t.test(`lumesh-client: passes the tests of ${release}`, { skip: baselineMissing }, async (t) => {
    const { runScenarios, LONG_SCENARIOS, JAVASCRIPT_DRIVER, PYTHON_DRIVER } = await importTests(t, release);
    const except = new RegExp([LONG_SCENARIOS.source, ...(CHANGED[release] ?? [])].join('|'));
    const skip = missing('python3', '-c', 'import aiohttp, urllib3');
    await runScenarios(t, [
      { name: 'Node.js', command: [NODE, JAVASCRIPT_DRIVER], except },
      ...['sync', 'async'].map((name) => ({ name, command: ['python3', PYTHON_DRIVER, name], skip, except })),
    ]);
  });
