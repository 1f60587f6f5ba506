/** The commands that move the listeners to other ports open the same listeners as `lumesh start`. */
import { spawn } from 'node:child_process';
import t, { type Test } from 'tap';
import { Running } from '../../cli/running.js';
import { MAIN, NODE } from '../../support/program.js';
import { until } from '../../support/until.js';

const EDITED = { lua: { 'entry.websocket.lua': 'function on_handshake() return false end' } };
const FREE_PORTS = ['CLUSTER_PORT', 'API_PORT', 'API_GRPCPORT', 'API_REDISPORT', 'SERVERS_0_PORT'];

function launch(t: Test, files: object, args: string[], variables = {}): Running {
  const env = { PATH: process.env.PATH, ...variables };
  const running = new Running(spawn(NODE, [MAIN, ...args], { cwd: t.testdir({ ...files }), env }), false);
  t.teardown(async () => {
    running.child.kill('SIGTERM');
    await running.ended;
  });
  return running;
}

async function temporaryListeners(t: Test, files: object, flags: string[] = []): Promise<string[]> {
  const node = launch(t, files, ['start', '--temporary', ...flags]);
  return (await node.line(({ event }) => event === 'ready')).clients as string[];
}

t.test('start --temporary: the Centrifugo listener stays closed next to a custom script', async (t) => {
  t.equal((await temporaryListeners(t, EDITED)).length, 1);
});

t.test('start --temporary: the Centrifugo listener opens next to a custom script if its port is set', async (t) => {
  t.equal((await temporaryListeners(t, EDITED, ['--set', 'servers.1.port=0'])).length, 2);
});

t.test('start --temporary: the Centrifugo listener opens on a free port next to the bundled script', async (t) => {
  const [, address] = await temporaryListeners(t, {});
  t.match(address, /^127\.0\.0\.1:(?!6791$)\d+$/);
});

t.test('demo: the Centrifugo listener stays closed next to a custom script', async (t) => {
  const ports = Object.fromEntries(FREE_PORTS.map((name) => [`LUMESH_${name}`, '0']));
  const demo = launch(t, EDITED, ['demo', '--nodes', '1'], ports);
  await until(() => demo.output.includes('Press Ctrl-C'), 'the demo is ready');
  t.match(demo.output, 'the default Centrifugo listener on port 6791 stays closed');
  t.notMatch(demo.output, 'messages.html');
});
