/**
 * Compiles the tests, and the source files that they import, to JavaScript in `build/`, where tap runs them. Compiling once is
 * much faster than starting a TypeScript loader in each of several hundred test processes.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, transform } from 'esbuild';
import yaml from 'yaml';
import { loadWithRequire, REQUIRE_BANNER } from '../scripts/require-plugin.mjs';

const OUTPUT = 'build';
/** Describes the last complete build. */
const STAMP = join(OUTPUT, 'stamp.json');

/**
 * The suite starts hundreds of processes that run for a few seconds each. These V8 flags save about 25% of their CPU
 * time: the heap starts at the size that a node needs, and only code that stays hot is optimized.
 */
const V8_FLAGS = [
  '--min-semi-space-size=16',
  '--initial-old-space-size=256',
  '--single-threaded-gc',
  '--invocation-count-for-turbofan=30000',
  '--wasm-tiering-budget=20000000',
];

/**
 * Packages that most tests load and that consist of many files. Each is bundled into `build/node_modules`, because
 * loading one file is several times faster.
 */
const BUNDLED = {
  // tap omits its own frames from stack traces by package name. shared-process.ts calls setDefaultExport.
  tap: `
    import { addIgnoredPackage } from '@tapjs/stack';
    import root from 'tap';
    addIgnoredPackage('tap');
    let current = root;
    export { current as default };
    export function setDefaultExport(test) { current = test; }`,
  zod: "export * from 'zod';",
  jose: "export * from 'jose';",
  // yaml is a CommonJS package, so its exports must be named.
  yaml: `export { ${Object.keys(yaml)} } from 'yaml';`,
};

/**
 * CommonJS packages that every node loads, with their entry points. To find the exports of such a package, `import` parses it a
 * second time. Each therefore gets a wrapper in `build/node_modules` that loads it with `require` and names its exports.
 */
const WRAPPED = {
  '@grpc/grpc-js': ['.'],
  '@grpc/proto-loader': ['.'],
  '@prometheus-io/client': ['.'],
  hashring: ['.'],
  pino: ['.'],
  protobufjs: ['.', './minimal.js', './ext/descriptor/index.js'],
  ws: ['.'],
};

/** Writes the script behind `NODE` in program.ts. If the run measures coverage, the script keeps tap's loader and uses no cached code. */
function writeNodeScript() {
  mkdirSync(OUTPUT, { recursive: true });
  const script = `#!/bin/sh
if [ "$_TAPJS_PROCESSINFO_COVERAGE_" != 1 ]; then
  unset NODE_OPTIONS
  export NODE_COMPILE_CACHE='${resolve(OUTPUT, 'compile-cache')}'
fi
exec '${process.execPath}' ${V8_FLAGS.join(' ')} "$@"
`;
  writeFileSync(join(OUTPUT, 'node'), script, { mode: 0o755 });
}

/** An esbuild plugin for packages that locate other files relative to their own path. */
const keepModulePaths = {
  name: 'keep-module-paths',
  setup(bundler) {
    bundler.onLoad({ filter: /node_modules.(@tapjs|tcompare|@grpc|grpc-).*\.m?js$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8')
        .replaceAll('import.meta.url', JSON.stringify(pathToFileURL(path).href))
        .replaceAll('__dirname', JSON.stringify(dirname(path))),
    }));
  },
};

/** `t.capture` and `t.intercept` record two stack traces for each call. No test reads them, and they make a frequent call very slow. */
const spiesOmitStacks = {
  name: 'spies-omit-stacks',
  setup(bundler) {
    bundler.onLoad({ filter: /node_modules.@tapjs.intercept.dist.esm.index\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replaceAll(/^ +(at: at|stack: captureString)\(.*$/gm, ''),
    }));
  },
};

/** Makes `lumesh demo` start its nodes from `MAIN` too. examples/readme.test.ts runs the demo as it is released. */
const demoStartsBundle = {
  name: 'demo-starts-bundle',
  setup(bundler) {
    bundler.onLoad({ filter: /src.cli.demo.demo\.ts$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace('dist/main.js', `${OUTPUT}/main.js`),
      loader: 'ts',
    }));
  },
};

/** A copy of wasmoon's binary whose memory starts at 2 MiB instead of 16 MiB, and grows as usual. */
const LUA_BINARY = resolve(OUTPUT, 'lua.wasm');

/**
 * V8 runs a full garbage collection after every 64 MiB of new WebAssembly memory, even if that memory is unused. With the original
 * binary, that is after every fourth Lua VM, and the tests create thousands. dist/ uses the original.
 */
function writeLuaBinary() {
  const binary = readFileSync(createRequire(import.meta.url).resolve('wasmoon/dist/glue.wasm'));
  // The memory section declares one memory of 256 to 32,768 pages. The new minimum of 32 is padded to the same two bytes.
  const at = binary.indexOf('050701018002808002', 'hex');
  if (at < 0) throw new Error("wasmoon's binary has another memory section; update writeLuaBinary in test/build.mjs");
  binary.write('05070101a000808002', at, 'hex');
  writeFileSync(LUA_BINARY, binary);
}

const LUA_LOADER = /src.scripting.vm.wasm\.ts$/;
const withLuaBinary = (text) => text.replace("'wasmoon/dist/glue.wasm'", JSON.stringify(LUA_BINARY));

const loadsLuaBinary = {
  name: 'loads-lua-binary',
  setup(bundler) {
    bundler.onLoad({ filter: LUA_LOADER }, ({ path }) => ({
      contents: withLuaBinary(readFileSync(path, 'utf8')),
      loader: 'ts',
    }));
  },
};

const BUNDLE_OPTIONS = {
  bundle: true,
  platform: 'node',
  target: 'node26',
  format: 'esm',
  banner: { js: REQUIRE_BANNER },
  plugins: [spiesOmitStacks, keepModulePaths, loadWithRequire()],
  alias: {
    // esbuild cannot follow the imports of this package's default build, which is UMD.
    'jsonc-parser': 'jsonc-parser/lib/esm/main.js',
    'async-hook-domain': './test/runner/domain.mjs',
  },
  logLevel: 'error',
};

/** These packages load a binary from their own folder. */
const UNBUNDLED = ['classic-level', 'wasmoon'];

/** Builds `MAIN` of program.ts: one script with the program and its dependencies, which launcher.mjs runs. */
async function bundleProgram() {
  const { outputFiles } = await build({
    ...BUNDLE_OPTIONS,
    stdin: { contents: "import './src/main.ts';", resolveDir: '.' },
    write: false,
    plugins: [keepModulePaths, demoStartsBundle, loadsLuaBinary, loadWithRequire(UNBUNDLED)],
    external: UNBUNDLED,
    banner: { js: "(async (require, importMeta) => { 'use strict';" },
    footer: { js: '})' },
    define: { 'import.meta': 'importMeta' },
    supported: { 'dynamic-import': false },
  });
  // The launcher needs ASCII, and esbuild escapes neither comments nor regular expressions.
  const escaped = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  rmSync(join(OUTPUT, 'program.cache'), { force: true });
  writeFileSync(join(OUTPUT, 'program.js'), outputFiles[0].text.replace(/[\u0080-\uffff]/g, escaped));
  copyFileSync('test/runner/launcher.mjs', join(OUTPUT, 'main.js'));
  await writeCodeCache();
}

/** Starts and stops one node. A failure is ignored, because the tests run without the cache and report the cause. */
async function writeCodeCache() {
  // Windows cannot run build/node.
  if (process.platform === 'win32') return;
  const args = [
    'start',
    '--temporary',
    '--set',
    'history=[{channels: [stored], durable: true, size: 100, ttlSeconds: 300}]',
  ];
  const node = fork(join(OUTPUT, 'main.js'), args, {
    execPath: resolve(OUTPUT, 'node'),
    env: { WRITE_CODE_CACHE: '1' },
    stdio: ['pipe', 'ignore', 'ignore', 'ipc'],
    timeout: 60_000,
    killSignal: 'SIGKILL',
  });
  node.once('message', () => node.kill());
  await once(node, 'exit');
}

async function bundlePackage(name, contents) {
  const folder = join(OUTPUT, 'node_modules', name);
  await build({ ...BUNDLE_OPTIONS, stdin: { contents, resolveDir: '.' }, outfile: join(folder, 'index.js') });
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name, type: 'module', exports: './index.js' }));
}

function wrapPackage(name, entryPoints) {
  const require = createRequire(import.meta.url);
  const folder = join(OUTPUT, 'node_modules', name);
  mkdirSync(folder, { recursive: true });
  const exports = Object.fromEntries(entryPoints.map((entryPoint, i) => [entryPoint, `./${i}.js`]));
  for (const [entryPoint, file] of Object.entries(exports)) {
    const path = require.resolve(name + entryPoint.slice(1));
    const names = Object.keys(require(path)).filter((key) => key !== 'default');
    const code = `${REQUIRE_BANNER}
      const wrapped = require(${JSON.stringify(path)});
      export default wrapped;
      export const { ${names} } = wrapped;`;
    writeFileSync(join(folder, file), code);
  }
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name, type: 'module', exports }));
}

/** Compiles one TypeScript file into the output folder. `text` replaces the file's contents in mutation tests. */
export async function compile(path, output = OUTPUT, text = readFileSync(path, 'utf8')) {
  const setup = `./${relative(dirname(path), 'test/setup.js').replaceAll(sep, '/')}`;
  const { code } = await transform(output === OUTPUT && LUA_LOADER.test(path) ? withLuaBinary(text) : text, {
    banner: /\.(test|check|soak)\.ts$/.test(path) ? `import ${JSON.stringify(setup)};` : '',
    loader: 'ts',
    target: 'node26',
    sourcemap: 'inline',
    sourcesContent: false,
    sourcefile: resolve(path),
    tsconfigRaw: { compilerOptions: { target: 'es2024', verbatimModuleSyntax: true } },
    // Fixtures are not copied, so a compiled file looks for them next to its source.
    define: { 'import.meta.url': JSON.stringify(pathToFileURL(path).href) },
  });
  const target = join(output, path.replace(/\.ts$/, '.js'));
  mkdirSync(dirname(target), { recursive: true });
  writeFileSync(target, code);
}

const changedAt = (path) => statSync(path, { throwIfNoEntry: false })?.ctimeMs ?? Number.POSITIVE_INFINITY;

/** Builds what has changed since the last build. A change of the tools or dependencies rebuilds everything. */
async function buildChanged() {
  const startedAt = Date.now();
  const paths = ['src', 'test']
    .flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => join(folder, name)))
    .filter((path) => path.endsWith('.ts'));
  const tools = [
    import.meta.filename,
    'test/runner/domain.mjs',
    'test/runner/launcher.mjs',
    'scripts/require-plugin.mjs',
    'node_modules/.package-lock.json',
  ];
  const setup = [process.execPath, process.cwd(), ...tools.map(changedAt)].join();
  const previous = existsSync(STAMP) ? JSON.parse(readFileSync(STAMP, 'utf8')) : {};
  const isFull = previous.setup !== setup;
  rmSync(isFull ? OUTPUT : STAMP, { recursive: true, force: true });
  if (isFull) {
    writeNodeScript();
    writeLuaBinary();
    for (const [name, entryPoints] of Object.entries(WRAPPED)) wrapPackage(name, entryPoints);
    // Node.js reads the nearest package.json for every import, and the project's own has an `exports` field to parse.
    mkdirSync(join(OUTPUT, 'src'));
    writeFileSync(join(OUTPUT, 'src/package.json'), JSON.stringify({ type: 'module' }));
  }
  const current = new Set(paths);
  const removed = isFull ? [] : previous.paths.filter((path) => !current.has(path));
  for (const path of removed) rmSync(join(OUTPUT, path.replace(/\.ts$/, '.js')), { force: true });
  const known = new Set(isFull ? [] : previous.paths);
  // File times can lag behind the clock by a few milliseconds.
  const changed = paths.filter((path) => !known.has(path) || changedAt(path) >= previous.startedAt - 50);
  await Promise.all([
    ...changed.map((path) => compile(path)),
    ...(isFull ? Object.entries(BUNDLED).map(([name, contents]) => bundlePackage(name, contents)) : []),
    [...changed, ...removed].some((path) => path.startsWith('src')) && bundleProgram(),
  ]);
  writeFileSync(STAMP, JSON.stringify({ setup, startedAt, paths }));
}

if (process.argv[1] === import.meta.filename) await buildChanged();
