/** Follows docs/guides/first-script.md. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { MAIN, NODE } from '../../support/program.js';
import { until } from '../../support/until.js';
import { codeBlock } from '../net/manual.js';
import { openGuide } from './guide.js';

t.test('Guide first-script: the script subscribes a client, reloads and passes its test', async (t) => {
  const rewrite = (text: string): string => text.replace('(npx lumesh', `(${NODE} ${MAIN}`);
  const guide = await openGuide(t, 'first-script', { rewrite });
  const script = join(guide.folder, 'app.lua');
  const demo = await guide.startDemo();
  const device = guide.start('lumesh connect');
  await guide.waitFor(device, 'Welcome');
  await guide.run('lumesh publish');
  await guide.waitFor(device, 'Hello');

  appendFileSync(script, codeBlock('guides/first-script.md', 'lua', 'on_message'));
  await until(() => /node-1.*reloaded/i.test(demo.output), 'the first node reloads the script');
  device.child.stdin?.write('Buy milk\n');
  await guide.waitFor(device, 'Note: Buy milk');
  t.match(await guide.run('lumesh test'), '# 1 passed');

  appendFileSync(script, 'not Lua');
  await until(() => /node-1.*unexpected symbol/.test(demo.output), 'the first node reports the syntax error');
  device.child.stdin?.write('Buy tea\n');
  await guide.waitFor(device, 'Note: Buy tea');
});
