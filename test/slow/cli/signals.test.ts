/**
 * Tests signal handling (during startup, as PID 1, while joining, and repeated) and logging to a blocked or full
 * output.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { ALONE, childrenOf, run, status, trySignal } from '../../cli/running.js';
import { Client } from '../../node/cluster.js';
import { claimPorts } from '../../support/ports.js';
import { until } from '../../support/until.js';

const UNSHARE = ['unshare', '--user', '--map-root-user', '--pid', '--fork'];
const canUnshare = spawnSync(UNSHARE[0], [...UNSHARE.slice(1), 'true']).status === 0;

t.test(
  'start: exits on a signal during startup as PID 1 of a container',
  {
    skip: canUnshare ? false : 'unshare (util-linux) cannot make a PID namespace here',
  },
  async (t) => {
    // PID 1 ignores signals until it installs a handler, so keep sending them.
    const running = run(t, ALONE, { under: UNSHARE });
    let signalsSent = 0;
    await until(() => {
      for (const inner of childrenOf(running.child)) if (trySignal(inner, 'SIGTERM')) signalsSent++;
      return running.isOver;
    });
    t.equal(await running.ended, 0);
    t.ok(signalsSent > 0);
    t.strictSame(
      running.lines().filter(({ msg }) => msg === 'ready'),
      [],
      'the node exits before it is ready',
    );
  },
);

t.test('start: exits immediately on SIGTERM while still joining', async (t) => {
  // A seed that accepts the connection but never responds.
  const seed = createServer(() => undefined).listen(0, '127.0.0.1');
  await new Promise((resolve) => seed.once('listening', resolve));
  t.teardown(() => seed.close());
  const [api] = await claimPorts(1);
  const { port } = seed.address() as AddressInfo;
  const running = run(t, [...ALONE, `cluster.seeds=127.0.0.1:${port}`, `api.port=${api}`, 'drainSeconds=600']);
  await until(async () => (await status(`127.0.0.1:${api}`, '/readyz')) === 503);
  running.signal('SIGTERM');
  t.equal(await running.ended, 0);
  t.notOk(running.lines().some(({ msg }) => msg === 'ready'));
});

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  t.test(`start: treats a duplicate ${signal}, as from a terminal and npm, as one request`, async (t) => {
    const running = run(t, ALONE);
    const { clients } = await running.line(({ msg }) => msg === 'ready');
    const client = await Client.open((clients as string[])[0]);
    running.signal(signal);
    running.signal(signal);
    t.match(await client.closed, { code: 1012 });
    t.equal(await running.ended, 0);
    t.ok(running.lines().some(({ msg }) => msg === 'left the cluster'));
  });
}

t.test('start: keeps running and counts dropped lines if the log cannot be written', async (t) => {
  const [api] = await claimPorts(1);
  const running = run(t, [...ALONE, `api.port=${api}`], { stdout: '/dev/full' });
  await until(async () => (await status(`127.0.0.1:${api}`, '/readyz')) === 200);
  const metrics = await (await fetch(`http://127.0.0.1:${api}/metrics`)).text();
  t.match(metrics, /^lumesh_log_lines_dropped_total [1-9][0-9]*$/m);
  running.signal('SIGTERM');
  t.equal(await running.ended, 0);
  t.equal(running.output, '', 'standard error is empty');
});

const TERMINAL = ['bash', '-c', 'exec script -qec "exec $(printf "%q " "$@")" /dev/null', 'bash'];
const hasTerminal = spawnSync(TERMINAL[0], [...TERMINAL.slice(1), 'true']).status === 0;

t.test(
  'start: keeps running while the terminal that shows its log is stopped',
  { skip: hasTerminal ? false : 'needs bash, and the script of util-linux' },
  async (t) => {
    const entry = join(t.testdir({ 'entry.lua': '-- says nothing' }), 'entry.lua');
    const settings = ['logging.format=json', `servers=[{port: 0, bind: 127.0.0.1, entry: '${entry}'}]`];
    const terminal = run(t, [...ALONE, ...settings], { under: TERMINAL });
    const { api } = await terminal.line(({ msg }) => msg === 'ready');
    const [node] = childrenOf(terminal.child);
    terminal.signal('SIGSTOP');
    // Log more than the terminal's buffer and the node's log buffer can hold.
    writeFileSync(entry, 'for _ = 1, 200 do print(string.rep("x", 10000)) end');
    const metrics = async () => (await fetch(`http://127.0.0.1:${api}/metrics`)).text();
    await until(async () => /^lumesh_log_lines_dropped_total [1-9]/m.test(await metrics()), 'lines are dropped');
    trySignal(node, 'SIGTERM');
    await until(async () => (await status(`127.0.0.1:${api}`, '/healthz')) === 0, 'it has ended');
    terminal.signal('SIGCONT');
    t.equal(await terminal.ended, 0);
  },
);

t.test(
  'start: on SIGTERM, fails readiness, accepts clients for the configured time, then closes them with 1012',
  async (t) => {
    const file = join(t.testdir({}), 'lumesh.yaml');
    writeFileSync(file, 'acceptWhileDrainingSeconds: 3600\n');
    const running = run(t, ALONE, { args: ['--config', file] });
    const ready = await running.line(({ msg }) => msg === 'ready');
    const address = (ready.clients as string[])[0];
    const api = `127.0.0.1:${ready.api}`;
    const early = await Client.open(address);
    running.signal('SIGTERM');
    await until(async () => (await status(api, '/readyz')) === 503);
    const late = await Client.open(address);
    t.match(await late.request({ op: 'subscribe', channel: 'c' }), { success: true });
    t.match(await early.request({ op: 'publish', channel: 'c', data: 'still here' }), { success: 1, fail: 0 });
    t.equal(await late.text(), 'still here');

    // Reloading a shorter period ends the wait early.
    writeFileSync(file, 'acceptWhileDrainingSeconds: 0\n');
    running.signal('SIGHUP');
    t.match(await early.closed, { code: 1012 });
    t.match(await late.closed, { code: 1012 });
    t.equal(await running.ended, 0);
  },
);

/** Starts a node after running `code` in its process, and returns the exit status after SIGTERM. */
async function statusWith(t: Test, code: string): Promise<number | string> {
  const running = run(t, ALONE, { env: { PRELOAD: `data:text/javascript,${code}` }, under: PRELOADING });
  await running.line(({ msg }) => msg === 'ready');
  running.signal('SIGTERM');
  return running.ended;
}

/** Adds `--import` after the Node.js command. */
const PRELOADING = ['sh', '-c', 'exec "$0" --import "$PRELOAD" "$@"'];

t.test('start: exits after leaving although a timer is still running', async (t) => {
  t.equal(await statusWith(t, 'setInterval(() => {}, 1000)'), 0);
});

t.test('start: exits after leaving although a thread is blocked, as in a DNS lookup', async (t) => {
  const pipe = join(t.testdir(), 'pipe');
  spawnSync('mkfifo', [pipe]);
  t.equal(await statusWith(t, `import { open } from "node:fs"; open(${JSON.stringify(pipe)}, () => {})`), 0);
});

for (const workers of ['1', '2']) {
  t.test(`start: LUMESH_READY_FILE exists only while the node is ready, with --workers ${workers}`, async (t) => {
    const file = join(t.testdir(), 'ready');
    const options = { args: ['--workers', workers], env: { LUMESH_READY_FILE: file }, group: true };
    const running = run(t, [...ALONE, 'acceptWhileDrainingSeconds=3600'], options);
    await until(() => existsSync(file));
    await until(() => running.lines().filter(({ msg }) => msg === 'ready').length === Number(workers));
    running.signal('SIGTERM');
    await until(() => !existsSync(file));
    t.notOk(running.isOver, 'the node is still draining');
  });
}
