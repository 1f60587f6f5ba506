import { spawnSync } from 'node:child_process';
import t from 'tap';

t.test('limitIdleGc: sets a flag that this Node.js version recognizes', async (t) => {
  const module = new URL('../../dist/src/cli/gc-tuning.js', import.meta.url);
  const code = `import { limitIdleGc } from ${JSON.stringify(module)}; limitIdleGc();`;
  const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', code], { encoding: 'utf8' });
  t.strictSame({ status, stderr }, { status: 0, stderr: '' });
});
