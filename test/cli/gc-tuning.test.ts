import { spawnSync } from 'node:child_process';
import t from 'tap';

for (const name of ['gc-tuning', 'jit-tuning']) {
  t.test(`${name}: sets flags that this Node.js version recognizes`, async (t) => {
    const module = new URL(`../../dist/src/cli/${name}.js`, import.meta.url);
    const code = `import * as tuning from ${JSON.stringify(module)}; for (const tune of Object.values(tuning)) tune();`;
    const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', code], { encoding: 'utf8' });
    t.strictSame({ status, stderr }, { status: 0, stderr: '' });
  });
}
