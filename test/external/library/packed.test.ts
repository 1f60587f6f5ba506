/** Packs the npm package, unpacks it into an empty project, and type-checks and runs a program there. */

import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import ts from 'typescript';
import { temporaryDirectory } from '../../support/directories.js';
import { NODE } from '../../support/program.js';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const project = temporaryDirectory(t);

/** Type packages that every TypeScript project for Node.js installs. */
const TYPES = ['@types/node', 'undici-types'];

const PROGRAM = `
import type * as L from 'lumesh';
import type { Payload } from ${JSON.stringify(join(root, 'clients/typescript/dist/payload.js'))};
import { createNode, ConfigError, MeshError, type LumeshNode, type PublishResult } from 'lumesh';

const node: LumeshNode = await createNode({ cluster: { port: 0, secret: process.env.NOBODY_SETS_THIS }, api: { port: 0, grpcPort: 0, redisPort: 0 }, servers: [{ port: 0, maxPayloadBytes: '64KB', options: { path: '/ws' } }], history: [{ channels: ['h'], ttlSeconds: '10m' }], logging: { level: 'error' } });
const got: string[] = [];
const subscription = await node.subscribe('c', (message) => got.push(message.text()));
const result: PublishResult = await node.publish('c', 'x');
if (result.success !== 1 || got[0] !== 'x') throw new Error('not delivered: ' + JSON.stringify(result));
subscription.close();
if ((await node.publish('c', 'y')).success !== 0) throw new Error('delivered after close');
const refused = await node.publish('no good', 'x').then(() => null, (error: unknown) => error);
if (!(refused instanceof MeshError) || refused.code !== 101) throw new Error('a bad channel was accepted');
await node.close();
const wrong = await createNode({ cluster: { port: -1 } }).then(() => null, (error: unknown) => error);
if (!(wrong instanceof ConfigError)) throw new Error('a bad setting was accepted');
// Web APIs such as Blob and Response refuse bytes that may belong to a SharedArrayBuffer.
export const bytes = (message: L.Message, value: L.MapValue, payload: Payload): Uint8Array<ArrayBuffer>[] => [message.data, value.data, payload.bytes()];
console.log('fine');
`;

/** Returns the diagnostics of TypeScript 7, including those for the declarations of dependencies. */
function problems(): string {
  const strictest = ['--strict', '--exactOptionalPropertyTypes', '--noUncheckedIndexedAccess'];
  const bundled = ['--module', 'esnext', '--moduleResolution', 'bundler', '--noEmit'];
  const common = ['--target', 'es2022', '--lib', 'es2022', '--types', 'node'];
  const tsc = join(root, 'node_modules/typescript-7/bin/tsc');
  const args = [tsc, ...strictest, ...bundled, ...common, 'program.mts', 'documented.mts'];
  return spawnSync(NODE, args, { cwd: project, encoding: 'utf8' }).stdout;
}

/**
 * Compiles the program with TypeScript 5 and Node.js module resolution, and returns the diagnostics for the program and
 * lumesh's declarations. The declarations of dependencies are not checked, because that is slow.
 */
function olderProblems(): string[] {
  const file = join(project, 'program.mts');
  const documented = join(project, 'documented.mts');
  const all = {
    strict: true,
    target: ts.ScriptTarget.ES2022,
    lib: ['lib.es2022.d.ts'],
    types: ['node'],
    module: ts.ModuleKind.NodeNext,
  };
  const host = { ...ts.createCompilerHost(all), getCurrentDirectory: () => project };
  const program = ts.createProgram([file, documented], all, host);
  const ours = program
    .getSourceFiles()
    .filter(({ fileName }) => [file, documented].includes(fileName) || fileName.includes('/lumesh/dist/'));
  const found = [...program.getOptionsDiagnostics(), ...program.getGlobalDiagnostics()];
  for (const source of ours)
    found.push(...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source));
  // Emit only this file. Emitting all files would type-check all of them.
  program.emit(program.getSourceFile(file));
  return found.map((one) => ts.formatDiagnostic(one, { ...host, getNewLine: () => '\n' }));
}

t.test('Package: type-checks and runs in an empty project', async (t) => {
  execFileSync('npm', ['pack', '--ignore-scripts', '--silent', '--pack-destination', project], { cwd: root });
  const modules = join(project, 'node_modules');
  mkdirSync(modules);
  // Link only production dependencies. A development dependency could hide an undeclared one.
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));
  for (const [path, { dev, optional }] of Object.entries<{ dev?: true; optional?: true }>(packages)) {
    const name = /^node_modules\/((@[^/]+\/)?[^/]+)$/.exec(path)?.[1];
    if (name === undefined || (dev && !TYPES.includes(name))) continue;
    if (optional && !existsSync(join(root, path))) continue; // A binary for another platform.
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    symlinkSync(join(root, path), join(modules, name));
  }
  const tarball = readdirSync(project).find((name) => name.endsWith('.tgz')) ?? '';
  execFileSync('tar', ['-xzf', join(project, tarball), '-C', project]);
  cpSync(join(project, 'package'), join(modules, 'lumesh'), { recursive: true });
  writeFileSync(join(project, 'package.json'), '{"type":"module"}');
  writeFileSync(join(project, 'program.mts'), PROGRAM);
  const [, documented] = /^```ts\n([\s\S]*?)^```/m.exec(readFileSync(join(root, 'docs/library.md'), 'utf8')) ?? [];
  writeFileSync(join(project, 'documented.mts'), documented ?? '');
  t.equal(problems(), '');
  t.strictSame(olderProblems(), []);
  const out = execFileSync(NODE, ['program.mjs'], { cwd: project, encoding: 'utf8' });
  t.equal(out.trim(), 'fine');

  const installed = join(modules, 'lumesh');
  const command = [join(installed, 'bin/lumesh.js'), 'config', 'print'];
  t.match(execFileSync(NODE, command, { encoding: 'utf8' }), /^node:\n {2}# /, 'the command-line tool runs');

  t.notOk(existsSync(join(installed, 'docs/internals')));
  const pages = ['README.md', ...readdirSync(join(installed, 'docs')).map((name) => `docs/${name}`)];
  const dead = pages
    .filter((page) => page.endsWith('.md'))
    .flatMap((page) =>
      [...readFileSync(join(installed, page), 'utf8').matchAll(/\]\(([^)#:\s]+)(?:#[^)]*)?\)/g)].map(([, to]) =>
        join(dirname(page), to),
      ),
    )
    // Files for contributors are not shipped.
    .filter((path) => !/^(test\/|docs\/internals\/|CONTRIBUTING)/.test(path) && !existsSync(join(installed, path)));
  t.strictSame(dead, [], 'all links in the shipped documents resolve');
});
