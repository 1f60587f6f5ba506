/** The path of the built program, for tests that start it as a child process. */
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

/** The program as it is released. The supervisor of `--workers`, the demo and the examples start it too. */
export const RELEASED_MAIN = fileURLToPath(new URL('../dist/main.js', import.meta.url));
if (!existsSync(RELEASED_MAIN)) throw new Error('dist/main.js is missing: run `npm run build` first');

/** The same program bundled with its dependencies, which starts a node with about 30% less CPU time. */
export const MAIN = fileURLToPath(new URL('../build/main.js', import.meta.url));

/**
 * Starts Node.js with the V8 flags in build.mjs, and without the module loader that tap adds to the environment of every
 * child process. That loader makes a node's startup about 50% slower.
 */
export const NODE = fileURLToPath(new URL('../build/node', import.meta.url));
