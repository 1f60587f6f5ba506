/**
 * Makes what runs: dist/main.js, the command line, and dist/index.js, the library. Nearly all that they import lies beside them in few
 * files, of src/ and of packages alike: a node has 950 modules, and to find and read each took half of its start.
 */
import { readFileSync, rmSync } from 'node:fs';
import { build } from 'esbuild';

/** Packages that read files which lie beside them go on to find them where they are installed. */
const places = {
  name: 'places',
  setup({ onLoad }) {
    onLoad({ filter: /node_modules\/(@grpc|grpc-health-check)\/.*\.js$/ }, ({ path }) => {
      const place = `require('node:path').dirname(require.resolve('${path.split('/node_modules/').at(-1)}'))`;
      return { contents: readFileSync(path, 'utf8').replaceAll('__dirname', place) };
    });
  },
};

const SETTINGS = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  format: 'esm',
  plugins: [places],
  // Asked for their place only.
  external: ['@grpc/grpc-js/build/*', '@grpc/reflection/build/*', 'grpc-health-check/build/*'],
  // For packages that are no ES modules.
  banner: {
    js: "import { createRequire as forPackages } from 'node:module'; const require = forPackages(import.meta.url);",
  },
};

if (process.argv[1] === import.meta.filename) {
  rmSync('dist/parts', { recursive: true, force: true });
  await build({
    ...SETTINGS,
    entryPoints: ['src/main.ts', 'src/index.ts'],
    outdir: 'dist',
    // What not everybody needs, as most commands do, is loaded apart.
    splitting: true,
    chunkNames: 'parts/[name]-[hash]',
    sourcemap: true,
    sourcesContent: false,
  });
}
