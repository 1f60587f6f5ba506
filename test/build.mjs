/**
 * Compiles the tests, and the source files that they import, to JavaScript in `build/`, where tap runs them. Compiling once is
 * much faster than starting a TypeScript loader in each of several hundred test processes.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { transform } from 'esbuild';

const OUTPUT = 'build';

/** The script behind `NODE` in program.ts. It keeps tap's loader if the run measures coverage. */
const PLAIN_NODE = `#!/bin/sh
[ "$_TAPJS_PROCESSINFO_COVERAGE_" = 1 ] || unset NODE_OPTIONS
exec '${process.execPath}' "$@"
`;

/** Compiles one TypeScript file into the output folder. `text` replaces the file's contents in mutation tests. */
export async function compile(path, output = OUTPUT, text = readFileSync(path, 'utf8')) {
  const keepAlive = `./${relative(dirname(path), 'test/keep-alive.js')}`;
  const { code } = await transform(text, {
    banner: path.endsWith('.test.ts') ? `import ${JSON.stringify(keepAlive)};` : '',
    loader: 'ts',
    target: 'node20',
    sourcemap: 'inline',
    sourcesContent: false,
    sourcefile: resolve(path),
    tsconfigRaw: { compilerOptions: { target: 'es2022', verbatimModuleSyntax: true } },
    // Fixtures are not copied, so a compiled file looks for them next to its source.
    define: { 'import.meta.url': JSON.stringify(pathToFileURL(path).href) },
  });
  const target = join(output, path.replace(/\.ts$/, '.js'));
  mkdirSync(dirname(target), { recursive: true });
  writeFileSync(target, code);
}

if (process.argv[1] === import.meta.filename) {
  rmSync(OUTPUT, { recursive: true, force: true });
  const paths = ['src', 'test'].flatMap((folder) =>
    readdirSync(folder, { recursive: true }).map((name) => join(folder, name)),
  );
  await Promise.all(paths.filter((path) => path.endsWith('.ts')).map((path) => compile(path)));
  writeFileSync(join(OUTPUT, 'node'), PLAIN_NODE, { mode: 0o755 });
}
