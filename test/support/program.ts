/** The path of the built program, for tests that start it as a child process. */
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { PROCESS_TUNING, USUAL_DEADLINES_TUNING } from './long-timeouts.js';

/** The program as it is released. The supervisor of `--workers` and the examples start it too. */
export const RELEASED_MAIN = fileURLToPath(new URL('../../dist/main.js', import.meta.url));
if (!existsSync(RELEASED_MAIN)) throw new Error('dist/main.js is missing: run `npm run build` first');

/** The same program bundled with its dependencies and a code cache, so that it starts faster. */
export const MAIN = fileURLToPath(new URL('../../build/main.js', import.meta.url));

/** Environment variables for `MAIN` and `RELEASED_MAIN` in the tests whose subject is not a timeout. */
export const LONG_TIMEOUTS = { LUMESH_INTERNAL_TUNING: PROCESS_TUNING, LUMESH_LUA_CPU_LIMIT_MS: '600000' };

/** Replaces `LONG_TIMEOUTS` in a test that waits for a publish or request to time out. */
export const USUAL_DEADLINES = { ...LONG_TIMEOUTS, LUMESH_INTERNAL_TUNING: USUAL_DEADLINES_TUNING };

/**
 * Starts Node.js with the V8 flags in build.mjs, and without the module loader that tap adds to the environment of every
 * child process. That loader makes a node's startup about 50% slower. Windows cannot run the shell script.
 */
export const NODE =
  process.platform === 'win32' ? process.execPath : fileURLToPath(new URL('../../build/node', import.meta.url));

/**
 * Returns the Node.js flags for a node with a heap of this many MB. They restore V8's initial sizes, which `NODE` raises.
 * Otherwise, V8 would start to collect only when the heap is almost full, and garbage could end the process.
 */
export const heapFlags = (megabytes: number): string[] => [
  `--max-old-space-size=${megabytes}`,
  '--initial-old-space-size=0',
  '--min-semi-space-size=0',
];
