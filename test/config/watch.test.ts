/** What is taken for a change of a configuration. */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { type Loaded, loadConfig } from '../../src/config/load.js';
import { watchConfig } from '../../src/config/watch.js';

const USERS = 'access: { users: [{ username: ann, passwordFile: password }] }\n';

/** A followed configuration, and a function that looks at its files as often as a second does. */
function followed(t: Test) {
  const folder = t.testdir({ 'lumesh.yaml': USERS, password: 'one\n' });
  const due: (() => void)[] = [];
  const later = (fn: () => void) => {
    due.push(fn);
    return setTimeout(() => undefined, 0);
  };
  const real = t.intercept(globalThis, 'setInterval', { value: later });
  const origins = { file: join(folder, 'lumesh.yaml') };
  const said: string[] = [];
  const passwords = ({ config }: Loaded) => config.access.users.map(({ password }) => password).join() || 'nobody';
  const { stop } = watchConfig(
    origins,
    loadConfig(origins),
    (changed) => said.push(passwords(changed)),
    ({ problems }) => said.push(problems[0].text),
  );
  real.restore();
  t.teardown(stop);
  return {
    write: (name: string, text: string) => writeFileSync(join(folder, name), text),
    rename: (from: string, to: string) => renameSync(join(folder, from), join(folder, to)),
    /** What came of it. */
    look(seconds = 1): string[] {
      for (let i = 0; i < 4 * seconds; i++) for (const fn of due) fn();
      return said.splice(0);
    },
  };
}

t.test('half a configuration is not taken while the rest of it is being written', async (t) => {
  const { write, look } = followed(t);
  t.same(look(3), []);
  write('lumesh.yaml', '# users follow\n');
  t.same(look(), []);
  write('lumesh.yaml', `# users follow\n${USERS}`);
  t.same(look(), []);
  write('password', 'two\n');
  t.same(look(), []);
  t.same(look(3), ['two']);
});

t.test('a certificate that is renewed is a change, though what names it stays', async (t) => {
  const { write, look } = followed(t);
  const [cert, key] = ['cert.pem', 'key.pem'].map((name) => join(t.testdirName, name));
  write('cert.pem', 'old');
  write('lumesh.yaml', `${USERS}api: { tls: { cert: ${cert}, key: ${key} } }\n`);
  t.same(look(3), ['one']);
  write('cert.pem', 'new');
  t.same(look(3), ['one']);
  t.same(look(3), []);
});

t.test('a secret whose file was emptied stays', async (t) => {
  const { write, look } = followed(t);
  write('password', '\n');
  t.match(look(3), [/password cannot be read: it is empty/]);
  write('password', 'two\n');
  t.same(look(3), ['two']);
});

t.test('what a refused configuration misses may come later', async (t) => {
  const { write, rename, look } = followed(t);
  write('lumesh.yaml', USERS.replace('passwordFile: password', 'passwordFile: other'));
  t.match(look(3), [/the file cannot be read/]);
  rename('password', 'other');
  t.same(look(3), ['one']);
});
