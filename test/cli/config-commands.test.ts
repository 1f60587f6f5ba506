import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { MAIN } from '../program.js';
import { ALONE, run } from './running.js';

function lumesh(cwd: string, ...args: string[]) {
  return spawnSync(process.execPath, [MAIN, ...args], { cwd, encoding: 'utf8', env: {} });
}

t.test('config check: loads the scripts of ./lumesh.yaml and reports each missing or broken one', async (t) => {
  const folder = t.testdir({
    'lumesh.yaml': 'servers: [{ entry: missing.lua }, { port: 7001, entry: broken.lua }]',
    'broken.lua': 'function on_message(\n',
  });
  const { status, stderr } = lumesh(folder, 'config', 'check');
  t.equal(status, 2);
  t.match(stderr, /servers\.0\.entry: .*missing\.lua/);
  t.match(stderr, /servers\.1\.entry: .*broken\.lua:2/);
});

t.test('config check: warns about a mistyped callback and a script without callbacks', async (t) => {
  const folder = t.testdir({ 'a.yaml': 'servers: [{ entry: a.lua }]', 'a.lua': 'function onMessage() end' });
  const { status, stderr } = lumesh(folder, 'config', 'check', '--config', 'a.yaml');
  t.equal(status, 0);
  t.match(stderr, /onMessage; did you mean on_message/);
  t.match(stderr, /defines no callback/);
});

t.test('command line: errors do not show the password of a URL', async (t) => {
  const { status, stderr } = lumesh('.', 'connect', 'http://ann:hunter2@127.0.0.1/?token=hunter2');
  t.equal(status, 2);
  t.match(stderr, 'http://***@127.0.0.1/?token=***');
});

t.test('start: uses ./lumesh.yaml and logs its path', async (t) => {
  const folder = t.testdir({ 'lumesh.yaml': 'node: { id: from-file }' });
  const node = run(t, ALONE, { under: ['sh', '-c', 'cd "$0" && exec "$@"', folder] });
  const line = await node.line(({ msg }) => msg === 'using configuration file');
  t.match(line, { node: 'from-file', file: join(folder, 'lumesh.yaml') });
});
