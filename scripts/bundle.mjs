/**
 * Bundles lumesh's own source into dist/main.js (the command) and dist/index.js (the library). Dependencies are not
 * bundled: they are loaded from node_modules, so users get their updates and their licenses.
 */
import { rmSync } from 'node:fs';
import { build } from 'esbuild';
import { loadWithRequire, REQUIRE_BANNER } from './require-plugin.mjs';

const COMMONJS_PACKAGES = [
  '@grpc',
  'classic-level',
  'grpc-health-check',
  'hashring',
  'jsonc-parser',
  'pino',
  'prom-client',
  'protobufjs',
  'undici',
  'ws',
  'yaml',
];

rmSync('dist/parts', { recursive: true, force: true });
await build({
  entryPoints: ['src/main.ts', 'src/index.ts'],
  outdir: 'dist',
  bundle: true,
  packages: 'external',
  platform: 'node',
  target: 'node26',
  format: 'esm',
  banner: { js: REQUIRE_BANNER },
  plugins: [loadWithRequire(COMMONJS_PACKAGES)],
  // Code splitting lets each command load only the code that it needs.
  splitting: true,
  chunkNames: 'parts/[name]-[hash]',
  sourcemap: true,
  sourcesContent: false,
});
