import { spawnSync } from 'node:child_process';
import t from 'tap';

for (const name of ['gc-tuning', 'jit-tuning']) {
  t.test(`${name}: sets flags that this Node.js version recognizes`, async (t) => {
    const module = new URL(`../../dist/src/cli/start/${name}.js`, import.meta.url);
    const code = `import * as tuning from ${JSON.stringify(module)}; for (const tune of Object.values(tuning)) tune();`;
    const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', code], { encoding: 'utf8' });
    t.strictSame({ status, stderr }, { status: 0, stderr: '' });
  });
}

t.test('setV8Flag: a flag on the command line takes precedence', async (t) => {
  const module = new URL('../../dist/src/cli/start/v8-flags.js', import.meta.url);
  const code = `
    import { runInNewContext } from 'node:vm';
    import { setV8Flag } from ${JSON.stringify(module)};
    setV8Flag('--stack-trace-limit=3');
    console.log(String(runInNewContext('Error.stackTraceLimit')));`;
  const run = (...flags: string[]) =>
    spawnSync(process.execPath, [...flags, '--input-type=module', '-e', code], { encoding: 'utf8' }).stdout;
  t.equal(run(), '3\n');
  t.equal(run('--stack_trace_limit=5'), '5\n');
});

t.test('setV8Flag: a boolean flag on the command line takes precedence over its negation', async (t) => {
  const module = new URL('../../dist/src/cli/start/v8-flags.js', import.meta.url);
  const code = `
    import { runInNewContext } from 'node:vm';
    import { setV8Flag } from ${JSON.stringify(module)};
    setV8Flag('--no-expose-gc');
    console.log(runInNewContext('typeof gc'));`;
  const args = ['--expose-gc', '--input-type=module', '-e', code];
  t.equal(spawnSync(process.execPath, args, { encoding: 'utf8' }).stdout, 'function\n');
});
