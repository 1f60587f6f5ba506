/** The path of the built program, for tests that start it as a child process. */
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

export const MAIN = fileURLToPath(new URL('../dist/main.js', import.meta.url));
if (!existsSync(MAIN)) throw new Error('dist/main.js is missing: run `npm run build` first');

/**
 * Starts Node.js with the V8 flags in build.mjs, and without the module loader that tap adds to the environment of every
 * child process. That loader makes a node's startup about 50% slower.
 */
export const NODE = fileURLToPath(new URL('../build/node', import.meta.url));
