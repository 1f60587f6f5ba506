/**
 * build.mjs copies this file to build/main.js. It runs the bundled program with V8's code cache, because compiling takes much of
 * the time that a node needs to start. Unlike NODE_COMPILE_CACHE, this cache includes the functions that V8 compiles on their first
 * call. V8 ignores the cache in a process with other flags than those of build/node.
 */
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);
const { existsSync, readFileSync, writeFileSync } = require('node:fs');
const { Script } = require('node:vm');

const filename = `${import.meta.dirname}/program.js`;
const cache = `${import.meta.dirname}/program.cache`;
const cachedData = existsSync(cache) ? readFileSync(cache) : undefined;
// Node.js keeps a large Latin-1 string outside the heap, which matters to the tests with a small heap.
const script = new Script(readFileSync(filename, 'latin1'), { filename, cachedData });

// A node changes V8's flags as it starts, after which V8 rejects the cached code of the built-in modules.
const BUILT_INS = [
  'child_process',
  'crypto',
  'dns',
  'fs/promises',
  'http2',
  'https',
  'os',
  'perf_hooks',
  'worker_threads',
  'zlib',
];
if (process.argv[2] === 'start') for (const name of BUILT_INS) require(`node:${name}`);

if (process.env.WRITE_CODE_CACHE) {
  // The cache is valid only for the flags that are set when it is written.
  require('node:v8').setFlagsFromString = () => {};
  process.on('exit', () => writeFileSync(cache, script.createCachedData()));
}
await script.runInThisContext()(require, import.meta);
