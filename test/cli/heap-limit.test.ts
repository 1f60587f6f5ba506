import { execFileSync } from 'node:child_process';
import t from 'tap';
import { MAIN } from '../program.js';

/** Simulates a container of 256 MiB, and a version of Node.js whose `execve` has no default environment. */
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
