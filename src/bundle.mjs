/**
 * Bundles the command line (dist/main.js) and the library (dist/index.js) with most of their dependencies. Bundling
 * shortens startup, because a node would otherwise resolve and read hundreds of modules.
 */
import { readFileSync, rmSync } from 'node:fs';
import { build } from 'esbuild';

/**
 * Rewrites `__dirname` in packages that read their own data files, so that it still refers to the installed package.
 */
const preserveDirname = {
  name: 'preserveDirname',
  setup({ onLoad }) {
    onLoad({ filter: /node_modules\/(@grpc|grpc-health-check)\/.*\.js$/ }, ({ path }) => {
      const directory = `require('node:path').dirname(require.resolve('${path.split('/node_modules/').at(-1)}'))`;
      return { contents: readFileSync(path, 'utf8').replaceAll('__dirname', directory) };
    });
  },
};

const SETTINGS = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  format: 'esm',
  plugins: [preserveDirname],
  // These paths are only resolved, never loaded.
  external: ['@grpc/grpc-js/build/*', '@grpc/reflection/build/*', 'grpc-health-check/build/*'],
  // CommonJS dependencies need `require`.
  banner: {
    js: "import { createRequire as createBundleRequire } from 'node:module'; const require = createBundleRequire(import.meta.url);",
  },
};

if (process.argv[1] === import.meta.filename) {
  rmSync('dist/parts', { recursive: true, force: true });
  await build({
    ...SETTINGS,
    entryPoints: ['src/main.ts', 'src/index.ts'],
    outdir: 'dist',
    // Code splitting lets each command load only the code that it needs.
    splitting: true,
    chunkNames: 'parts/[name]-[hash]',
    sourcemap: true,
    sourcesContent: false,
  });
}
