/** Installs the backend clients of the last commit in each documented way, without the server, and publishes with them. */
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t, { type Test } from 'tap';
import { createNode } from '../../src/index.js';
import { temporaryDirectory } from '../support/directories.js';
import { missing } from '../support/missing.js';
import { copyLastCommit, root, run } from './commands.js';

const PNPM = join(root, 'node_modules/.cache/runtimes/node_modules/.bin/pnpm');

const clone = await copyLastCommit(t);
const gitUrl = `git+${pathToFileURL(clone)}`;

const ports = { cluster: { port: 0 }, api: { port: 0, grpcPort: 0, redisPort: 0 }, servers: [] };
const node = await createNode({ ...ports, drainSeconds: 0, logging: { level: 'error' } });
t.teardown(() => node.close());
await node.subscribe('news', () => {});
const url = `http://${node.addresses.api}`;

async function worksInTypeScript(t: Test, [command, ...args]: readonly string[]): Promise<void> {
  const project = temporaryDirectory(t);
  writeFileSync(join(project, 'package.json'), '{ "type": "module" }');
  const program = `import { Lumesh } from 'lumesh-client';
const delivered: number = (await new Lumesh({ url: '${url}' }).publish('news', 'hello')).delivered;
console.log(delivered);`;
  writeFileSync(join(project, 'program.ts'), program);
  await run(project, command, ...args);
  const installed = readdirSync(join(project, 'node_modules')).filter((name) => !name.startsWith('.'));
  t.strictSame(installed, ['lumesh-client']);
  const tsc = join(root, 'node_modules/typescript-7/bin/tsc');
  await run(project, process.execPath, tsc, '--strict', '--skipDefaultLibCheck', '--module', 'nodenext', 'program.ts');
  t.equal(await run(project, process.execPath, 'program.js'), '1');
}

async function worksInPython(t: Test, specifier: string): Promise<void> {
  const project = temporaryDirectory(t);
  await run(project, 'python3', '-m', 'venv', '--without-pip', 'venv');
  const python = join(project, 'venv/bin/python');
  await run(project, 'python3', '-m', 'pip', '--python', python, 'install', specifier);
  const program = `from importlib.resources import files
from lumesh_client import Lumesh
with Lumesh("${url}") as lumesh:
    print(lumesh.publish("news", "hello").delivered, (files("lumesh_client") / "py.typed").is_file())`;
  t.equal(await run(project, python, '-c', program), '1 True');
}

t.test('Install: the TypeScript client works from the tarball of npm pack', async (t) => {
  const source = join(clone, 'clients/typescript');
  await run(source, 'npm', 'install');
  await run(clone, 'npm', 'pack', './clients/typescript');
  await worksInTypeScript(t, [
    'npm',
    'install',
    join(clone, readdirSync(clone).find((name) => name.endsWith('.tgz'))!),
  ]);
});

const skipPnpm = missing(PNPM, '--version');

t.test('Install: the TypeScript client works from a git URL with pnpm', { skip: skipPnpm }, async (t) => {
  const source = `${gitUrl}#${await run(clone, 'git', 'rev-parse', 'HEAD')}&path:/clients/typescript`;
  await worksInTypeScript(t, [PNPM, 'add', `--allow-build=lumesh-client@${source}`, source]);
});

const skip = missing('python3', '-m', 'pip', '--version');

t.test('Install: the Python client works from a wheel', { skip }, async (t) => {
  await run(clone, 'python3', '-m', 'pip', 'wheel', '--no-deps', './clients/python');
  await worksInPython(t, join(clone, readdirSync(clone).find((name) => name.endsWith('.whl'))!));
});

t.test('Install: the Python client works from a git URL', { skip }, (t) =>
  worksInPython(t, `${gitUrl}#subdirectory=clients/python`),
);
