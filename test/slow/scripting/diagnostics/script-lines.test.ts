import { execFileSync } from 'node:child_process';
import t from 'tap';
import { NODE } from '../../../support/program.js';

const BUILT_TESTS = new URL('../../../../build/test', import.meta.url).href;
/** The callback is sampled for the first time while the process cannot open any file. */
const PROGRAM = `
  import { closeSync, openSync } from 'node:fs';
  import { loadScript, RUN_ENTRY } from '${BUILT_TESTS}/scripting/harness.js';
  import { deleteDirectoriesLast } from '${BUILT_TESTS}/support/directories.js';
  const teardown = (fn) => process.prependListener('exit', fn);
  const t = { teardown, after: teardown };
  deleteDirectoriesLast(t);
  const { run, script } = await loadScript(t, RUN_ENTRY, { cpuLimitMs: 50 });
  const files = [];
  try {
    for (;;) files.push(openSync('/dev/null'));
  } catch {}
  run('while true do end');
  for (const file of files) closeSync(file);
  console.log(script.about().latest[0].error);
`;

t.test('ScriptLines: sampling does not abort a callback when the process has no file descriptors left', async (t) => {
  const command = ['-c', 'ulimit -n 256 && exec "$@"', 'sh', NODE, '--input-type=module', '-e', PROGRAM];
  t.match(execFileSync('sh', command, { encoding: 'utf8' }), /stopped: ran longer than 50 ms/);
});
