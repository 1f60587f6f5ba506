/** SIGUSR1, which log rotation sends, opens the debugger of Node.js only if the user has asked for that. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t, { type Test } from 'tap';
import { WebSocket } from 'ws';
import { ALONE, childrenOf, Running, run } from '../../cli/running.js';
import { temporaryDirectory } from '../../support/directories.js';
import { MAIN, NODE, RELEASED_MAIN } from '../../support/program.js';
import { until } from '../../support/until.js';

const START = ['start', ...ALONE.flatMap((flag) => ['--set', flag])];
/** Gives the debugger a free port without an option that would ask for it. */
const FREE_PORT = ['--import', 'data:text/javascript,process.debugPort=0'];

function launch(t: Test, args: readonly string[], env = {}, program = NODE): Running {
  const running = new Running(spawn(program, args, { env: { PATH: process.env.PATH, ...env } }), false);
  t.teardown(() => running.child.kill('SIGKILL') && running.ended);
  return running;
}

t.test('SIGUSR1: the supervisor and its workers ignore it', async (t) => {
  const running = run(t, ALONE, { args: ['--workers', '2'], execArgv: FREE_PORT, group: true });
  await running.line(({ msg }) => msg.includes('worker processes share'));
  const workers = childrenOf(running.child);
  running.signal('SIGUSR1');
  process.kill(workers[1], 'SIGTERM');
  t.match(await running.line(({ msg }) => msg.includes('restarting it')), { with: 'code 0' });
  running.signal('SIGTERM');
  t.equal(await running.ended, 0);
  t.notMatch(running.output, /Debugger|inspector/);
});

t.test('SIGUSR1: a backup ignores it', async (t) => {
  const api = createServer().listen(0, '127.0.0.1');
  t.teardown(() => api.close());
  await once(api, 'listening');
  const address = `http://127.0.0.1:${(api.address() as AddressInfo).port}`;
  const args = ['storage', 'backup', temporaryDirectory(t), '--cluster', '--api', address];
  const running = launch(t, [...FREE_PORT, MAIN, ...args]);
  const [socket] = await once(api, 'connection');
  running.signal('SIGUSR1');
  api.close();
  socket.end('HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n').resume();
  t.type(await running.ended, 'number');
  t.notMatch(running.output, /Debugger|inspector/);
});

t.test('SIGUSR1: a debugger that it opened during the start of Node.js is closed', async (t) => {
  const early = join(temporaryDirectory(t), 'early.mjs');
  writeFileSync(
    early,
    `import { url } from 'node:inspector';
    process.debugPort = 0;
    process.kill(process.pid, 'SIGUSR1');
    while (url() === undefined);
    await import('${pathToFileURL(RELEASED_MAIN)}');`,
  );
  const running = launch(t, [early, ...START], {}, process.execPath);
  await running.line(({ msg }) => msg === 'ready');
  const [, address] = /Debugger listening on ws:\/\/(.*?)\//.exec(running.output)!;
  await t.rejects(fetch(`http://${address}/json`), { cause: { code: 'ECONNREFUSED' } });
});

t.test('SIGUSR1: a debugger that a preloaded module opened stays open', async (t) => {
  const running = run(t, ALONE, { execArgv: ['--import', 'data:text/javascript,import{open}from"inspector";open(0)'] });
  await running.line(({ msg }) => msg === 'ready');
  const [, address] = /Debugger listening on ws:\/\/(.*?)\//.exec(running.output)!;
  t.equal((await fetch(`http://${address}/json`)).status, 200);
});

t.test('SIGUSR1: with --inspect-port, it lets a profiler attach to a worker', async (t) => {
  const env = { NODE_OPTIONS: '--inspect-port=0' };
  const running = launch(t, [RELEASED_MAIN, ...START, '--workers', '2'], env, process.execPath);
  await running.line(({ msg }) => msg.includes('worker processes share'));
  t.notMatch(running.output, /Debugger/);
  process.kill(childrenOf(running.child)[0], 'SIGUSR1');
  const address = () => /Debugger listening on (\S+)\n/.exec(running.output)?.[1];
  await until(() => address() !== undefined);
  const socket = new WebSocket(address()!);
  await once(socket, 'open');
  const stopped = new Promise((resolve) =>
    socket.on('message', (bytes) => {
      const { id, result } = JSON.parse(String(bytes));
      if (id === 2) resolve(result.profile.nodes[0].callFrame.functionName);
    }),
  );
  for (const [id, name] of ['enable', 'start', 'stop'].entries())
    socket.send(JSON.stringify({ id, method: `Profiler.${name}` }));
  t.equal(await stopped, '(root)');
  socket.close();
});
