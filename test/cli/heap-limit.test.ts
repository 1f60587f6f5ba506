import { execFileSync } from 'node:child_process';
import t from 'tap';
import { MAIN } from '../support/program.js';

/** Simulates a container of 256 MiB, and prints the arguments of the restart. */
const PRELOAD = `
  process.constrainedMemory = () => 256 * 1024 * 1024;
  process.execve = (file, args, env = {}) => {
    require('node:fs').writeSync(1, JSON.stringify({ args, secret: env.LUMESH_CLIENTS_TOKEN_HMAC_SECRET }));
    process.exit();
  };`;

t.test('Heap limit: the restart in a small container keeps the environment', async (t) => {
  const cwd = t.testdir({ 'container.cjs': PRELOAD });
  const env = { LUMESH_CLIENTS_TOKEN_HMAC_SECRET: 'the key' };
  const output = execFileSync(process.execPath, ['--require', './container.cjs', MAIN, 'start'], {
    cwd,
    env,
    timeout: 60_000,
  });
  const { args, secret } = JSON.parse(output.toString());
  t.ok(args.includes('--max-old-space-size=128'));
  t.equal(secret, 'the key');
});

/** `semiSpace` is in MiB. The option is removed from `execArgv`, so that it acts as the default on every version of Node.js. */
function addedOptions({ semiSpace = 64, NODE_OPTIONS = '', containerMib = 0, workers = 1 }) {
  const module = new URL('../../dist/src/cli/start/heap-limit.js', import.meta.url);
  const code = `
    import { nodeOptionsFor } from ${JSON.stringify(module)};
    process.execArgv = [];
    process.constrainedMemory = () => ${containerMib} * 2 ** 20;
    console.log(JSON.stringify(nodeOptionsFor(${workers})));`;
  const defaults = [`--max-semi-space-size=${semiSpace}`, ...(NODE_OPTIONS ? [] : ['--max-old-space-size=1024'])];
  const args = [...defaults, '--input-type=module', '-e', code];
  return JSON.parse(execFileSync(process.execPath, args, { env: { NODE_OPTIONS }, encoding: 'utf8' }));
}

t.test('Heap limit: a young generation that could overflow a small heap is limited', async (t) => {
  const [small, limited] = ['--max-old-space-size=160', '--max-semi-space-size=8'];
  t.strictSame(addedOptions({ NODE_OPTIONS: small }), [limited]);
  t.strictSame(addedOptions({ containerMib: 1280, workers: 4 }), [small, limited]);
  t.strictSame(addedOptions({ NODE_OPTIONS: small, semiSpace: 16 }), [], 'a small default fits');
  t.strictSame(addedOptions({ NODE_OPTIONS: `${small} --max-semi-space-size=64` }), [], "the user's choice is kept");
  t.strictSame(addedOptions({ NODE_OPTIONS: '--max-old-space-size=512' }), []);
  t.strictSame(addedOptions({}), []);
});

t.test('Heap limit: the command continues if it may not restart', async (t) => {
  const flags = ['--max-old-space-size=200', '--max-semi-space-size=64', '--permission', '--allow-fs-read=*'];
  const module = new URL('../../dist/src/cli/start/heap-limit.js', import.meta.url);
  const code = `
    import { nodeOptionsFor, restartWithFittingHeap } from ${JSON.stringify(module)};
    process.execArgv = [];
    process.env.NODE_OPTIONS = '--max-old-space-size=200';
    restartWithFittingHeap();
    console.log(nodeOptionsFor(1).join());`;
  const output = execFileSync(process.execPath, [...flags, '--input-type=module', '-e', code], { env: {} });
  t.equal(String(output), '--max-semi-space-size=8\n');
});
