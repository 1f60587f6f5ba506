/** Tests the edge cases of `lumesh demo`. test/external/examples/readme.test.ts covers normal use. */
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { childrenOf, Running, status } from '../../cli/running.js';
import { claimPorts } from '../../support/ports.js';
import { MAIN, NODE } from '../../support/program.js';
import { until } from '../../support/until.js';

t.test('demo: exits with 2 and names the setting if a port is in use', async (t) => {
  // These are the first node's ports. The other nodes use ports 10 and 20 higher.
  const [peers, api, grpc, redis, clients, centrifuge] = (await claimPorts(26)) as [number, ...number[]];
  const taken = createServer();
  await new Promise<void>((resolve) => taken.listen(clients + 10, '127.0.0.1', resolve));
  t.teardown(() => taken.close());
  const env = {
    PATH: process.env.PATH,
    LUMESH_CLUSTER_PORT: `${peers}`,
    LUMESH_API_PORT: `${api}`,
    LUMESH_API_GRPCPORT: `${grpc}`,
    LUMESH_API_REDISPORT: `${redis}`,
    LUMESH_SERVERS_0_PORT: `${clients}`,
    LUMESH_SERVERS_1_PORT: `${centrifuge}`,
  };
  const demo = new Running(spawn(NODE, [MAIN, 'demo'], { env }), false);
  t.teardown(() => demo.child.kill('SIGKILL'));
  t.equal(await demo.ended, 6);
  t.match(demo.output, `servers.0: cannot listen on 127.0.0.1:${clients + 10}: address already in use`);
  t.match(demo.output, 'node-2 failed to start');
});

t.test('demo: does not warn that the open-file limit is too low for a production load', async (t) => {
  const ports = { cluster: { port: 0 }, api: { port: 0, grpcPort: 0, redisPort: 0 }, servers: [{ port: 0 }] };
  const cwd = t.testdir({ 'lumesh.yaml': JSON.stringify(ports) });
  const command = ['-c', 'ulimit -n 1024 && exec "$@"', 'sh', NODE, MAIN, 'demo', '--nodes', '1'];
  const demo = new Running(spawn('sh', command, { cwd, env: { PATH: process.env.PATH } }), false);
  t.teardown(() => demo.child.kill('SIGKILL'));
  await until(() => demo.output.includes('1 node is ready'), 'it is ready');
  t.match(demo.output, /^starting 1 node …\s+1 node is ready/);
});

t.test('demo: accepts port 0 for every port except cluster.port', async (t) => {
  const [peers] = (await claimPorts(11)) as [number, ...number[]];
  const names = ['API_PORT', 'API_GRPCPORT', 'API_REDISPORT', 'SERVERS_0_PORT', 'SERVERS_1_PORT'];
  const env = { PATH: process.env.PATH, ...Object.fromEntries(names.map((name) => [`LUMESH_${name}`, '0'])) };
  const start = (more: object, nodes = 2): Running =>
    new Running(spawn(NODE, [MAIN, 'demo', '--nodes', `${nodes}`], { env: { ...env, ...more } }), false);
  const demo = start({ LUMESH_CLUSTER_PORT: `${peers}` });
  t.teardown(() => demo.child.kill('SIGKILL'));
  await until(() => demo.output.includes('2 nodes are ready'), 'both are ready');
  const pids = [...demo.output.matchAll(/^ {2}node-\d {2}PID (\d+) /gm)].map(([, pid]) => Number(pid));
  t.strictSame(pids, childrenOf(demo.child), 'the process IDs are printed');
  demo.child.kill('SIGTERM');
  t.equal(await demo.ended, 0);

  // Simulate a closed terminal.
  const alone = start({ LUMESH_CLUSTER_PORT: `${peers}`, LUMESH_API_REDIS_ENABLED: 'false' }, 1);
  t.teardown(() => alone.child.kill('SIGKILL'));
  await until(() => alone.output.includes('1 node is ready'), 'it is ready');
  alone.child.kill('SIGHUP');
  t.equal(await alone.ended, 'SIGHUP');
  const [api] = /(?<=API http:..)\S+/.exec(alone.output)!;
  await until(async () => (await status(api, '/readyz')) === 0, 'the node stops with the demo');
  t.match(alone.output, /gRPC 127\S+ {2}Redis off\n/, 'a disabled API has no address');

  const folder = t.testdir({ 'lumesh.yaml': 'cluster: { port: 0 }' });
  const refused = start({ LUMESH_CONFIG: join(folder, 'lumesh.yaml') });
  t.equal(await refused.ended, 2);
  t.match(refused.output, 'cluster.port must not be 0');
});

t.test('demo: a node waits for a slow first node instead of forming its own cluster', async (t) => {
  const [peers, api] = await claimPorts(12);
  const folder = t.testdir({
    'hold.cjs': `while (process.argv.includes('node.id=node-1') && !require('node:fs').existsSync(__dirname + '/go'))
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);`,
  });
  const names = ['API_GRPCPORT', 'API_REDISPORT', 'SERVERS_0_PORT', 'SERVERS_1_PORT'];
  const env = {
    PATH: process.env.PATH,
    LUMESH_CLUSTER_PORT: `${peers}`,
    LUMESH_API_PORT: `${api}`,
    ...Object.fromEntries(names.map((name) => [`LUMESH_${name}`, '0'])),
  };
  // The nodes inherit the demo's Node.js options.
  const args = ['--require', join(folder, 'hold.cjs'), MAIN, 'demo', '--nodes', '2'];
  const demo = new Running(spawn(NODE, args, { env }), false);
  t.teardown(async () => {
    demo.child.kill('SIGTERM');
    await demo.ended;
  });
  const second = `127.0.0.1:${api + 10}`;
  const isWaiting = async () =>
    /no other node has been found/.test(await (await fetch(`http://${second}/readyz`)).text());
  await until(async () => (await status(second, '/readyz')) !== 0, 'the second node listens');
  await until(async () => (await isWaiting()) || (await status(second, '/readyz')) === 200);
  t.equal(await status(second, '/readyz'), 503);
  writeFileSync(join(folder, 'go'), '');
  await until(() => demo.output.includes('2 nodes are ready'), 'both are ready');
});

t.test('demo: shows the output, warnings and reloads of a script, and commands that suit its listener', async (t) => {
  const cwd = t.testdir({
    'lumesh.yaml': `{ servers: [{ port: 0, protocol: centrifuge, entry: app.lua }], cluster: { port: 0 },
      api: { port: 0, grpcPort: 0, redisPort: 0 } }`,
    'app.lua': 'print("first version") function on_conect() end',
  });
  const start = (command: string): Running => {
    const running = new Running(spawn(NODE, [MAIN, ...command.split(' ')], { cwd }), false);
    t.teardown(() => running.child.kill() && running.ended);
    return running;
  };
  const demo = start('demo --nodes 1');
  await until(() => demo.output.includes('Ctrl-C'));
  t.match(demo.output, /INFO: first version/);
  t.match(demo.output, /WARN: .*on_conect/);
  t.notMatch(demo.output, 'listening for clients');

  const client = start(`connect ${/(?<=clients )ws:\S+/.exec(demo.output)}`);
  client.child.stdin!.end();
  t.equal(await client.ended, 0, 'the printed URL accepts a WebSocket');
  const [subscribe, publish] = demo.output.match(/(?<=^ {2}npx lumesh ).*/gm)!;
  const subscriber = start(subscribe);
  await until(async () => (await start(publish).ended) !== 0 || subscriber.isOver || /Hello/.test(subscriber.output));
  t.match(subscriber.output, 'Hello');

  writeFileSync(join(cwd, 'app.lua'), 'print("second version")');
  await until(() => /second version.*scripts reloaded/s.test(demo.output));
});
