/** Runs the commands in an environment that they share with other programs. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ALONE, run } from '../../cli/running.js';
import { MAIN, NODE } from '../../support/program.js';

const FOREIGN = { LUMESH_URL: 'http://lumesh:6789', LUMESH_PASSWORD: 'hunter2' };

t.test('config check: checks variables without a file, but fails if there is nothing to check', async (t) => {
  const cwd = t.testdir();
  const check = (env: Record<string, string>, ...args: string[]) =>
    spawnSync(NODE, [MAIN, 'config', 'check', ...args], {
      cwd,
      env: { PATH: process.env.PATH, ...env },
      encoding: 'utf8',
    });
  const env = { ...FOREIGN, LUMESH_API_PORT: '7000' };
  const valid = check(env);
  t.match(valid, { status: 0, stdout: 'the settings from variables and flags are valid' });
  t.match(valid.stderr, /warning: there is no lumesh\.yaml in /);
  t.match(valid.stderr, 'warning: LUMESH_PASSWORD is not a setting');
  t.match(check({ LUMESH_API_PORT: 'many' }), { status: 2, stderr: /api\.port/ });
  t.match(check(FOREIGN), { status: 2, stderr: /nothing to check/ });
  t.match(check(env, 'missing.yaml'), { status: 2, stderr: /no such file/ });
  t.match(check({ ...env, LUMESH_CONFIG: 'missing.yaml' }), { status: 2, stderr: /no such file/ });
  t.match(check(env, ''), { status: 2, stderr: /file name is empty/ });
});

for (const workers of process.platform === 'linux' ? ['1', '2'] : ['1'])
  t.test(`start --workers ${workers}: warns about other programs' variables, and checks them on reload`, async (t) => {
    const file = join(
      t.testdir({
        'lumesh.yaml': 'clients: { token: { hmacSecret: a secret that is long enough to pass }, subscribe: [] }',
      }),
      'lumesh.yaml',
    );
    const env = { ...FOREIGN, LUMESH_JWT_SECRET: 'hunter2' };
    const node = run(t, ALONE, { args: [file, '--workers', workers], env, group: true });
    await node.line(({ msg }) => msg === 'LUMESH_URL is not a setting and is ignored');
    await node.line(({ msg }) => (workers === '1' ? msg === 'ready' : msg.startsWith('2 worker processes')));
    writeFileSync(file, 'logging: { level: info }');
    const refusal = await node.line(({ event }) => event === 'settings_refused');
    t.match(JSON.stringify(refusal), /LUMESH_JWT_SECRET.*requires no token/);
    t.notMatch(node.output, /hunter2|LUMESH_INTERNAL/);
  });
