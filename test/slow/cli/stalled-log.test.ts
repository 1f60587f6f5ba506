/** A reader that stops reading the log must not block a worker, even after another worker has exited or started. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import t from 'tap';
import { WebSocket } from 'ws';
import { balancesSharedPorts } from '../../../src/runtime/platform.js';
import { ALONE, childrenOf, run } from '../../cli/running.js';
import { until } from '../../support/until.js';

const LOGS_MUCH = `
function on_message()
  for i = 1, 1000 do mix.log(mix.INFO, i .. string.rep("x", 1000)) end
  mix.websocket():send("{}")
end`;

/** Keeps a replacement worker from starting while the file `hold` exists. */
const GATE = `
while (require('node:fs').existsSync(__dirname + '/hold')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);`;

const skip = !balancesSharedPorts && 'workers require Linux';

t.test('workers: a stalled log does not block a worker while another is replaced', { skip }, async (t) => {
  const folder = t.testdir({ 'entry.lua': LOGS_MUCH, 'gate.cjs': GATE });
  const running = run(t, [...ALONE, `servers.0.entry=${folder}/entry.lua`], {
    args: ['--workers', '2'],
    execArgv: ['--require', `${folder}/gate.cjs`],
    // Both streams go to one socket, as they do under systemd.
    under: ['sh', '-c', 'exec "$@" 2>&1', 'sh'],
    group: true,
  });
  const { clients } = await running.line(({ msg }) => / worker processes share /.test(msg));
  const workers = childrenOf(running.child);
  writeFileSync(`${folder}/hold`, '');
  running.child.stdout!.pause();
  process.kill(workers[1], 'SIGKILL');
  await until(() => childrenOf(running.child).some((pid) => !workers.includes(pid)));

  const client = new WebSocket(`ws://${(clients as string[])[0]}`);
  t.teardown(() => client.terminate());
  await once(client, 'open');
  client.send('log');
  const [event] = await Promise.race([once(client, 'message'), once(client, 'close')]);
  t.equal(String(event), '{}');
  running.child.stdout!.resume();
  await running.line(({ msg }) => msg.startsWith('500x'));
});
