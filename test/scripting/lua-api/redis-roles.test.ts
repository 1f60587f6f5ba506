/** Tests mix.redis with role changes, Sentinel and Redis Cluster, against real servers. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import type { RedisPool } from '../../../src/scripting/lua-api/network/redis-pool.js';
import { claimPort } from '../../support/ports.js';
import { until } from '../../support/until.js';
import { hasRedis, poolOf, RedisServer, runCommand } from './redis-server.js';

type Test = { teardown(fn: () => unknown): void };

const folder = t.testdir();

/** Repeats a command until its reply matches. */
async function pollCommand(of: RedisPool, wanted: RegExp, ...words: string[]): Promise<void> {
  const toNumber = (_key: string, value: unknown) => (typeof value === 'bigint' ? Number(value) : value);
  await until(async () => wanted.test(JSON.stringify(await runCommand(of, ...words), toNumber)), `${wanted}`);
}

async function started(t: Test, ...more: string[]): Promise<RedisServer> {
  const server = new RedisServer(await claimPort(), more);
  await server.start();
  t.teardown(() => server.stop());
  return server;
}

/** Starts a proxy whose target can change, like a DNS name. Existing connections keep their target. */
async function address(t: Test, to: RedisServer) {
  const self = { addr: '', to, connections: 0 };
  const server = createServer((near) => {
    self.connections++;
    const far = connect(self.to.port, '127.0.0.1');
    near.pipe(far).pipe(near);
    for (const socket of [near, far]) socket.on('error', () => undefined);
    near.on('close', () => far.destroy());
    t.teardown(() => near.destroy());
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  self.addr = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return self;
}

if (!hasRedis) t.pass('redis-server is not installed (apt-get install redis-server)', { skip: true });
else {
  t.test('mix.redis: reconnects to the configured address when the server becomes a replica', async (t) => {
    const [before, after] = [await started(t), await started(t)];
    const name = await address(t, before);
    const used = poolOf(t, { addr: name.addr, poolSize: 2 });
    const blocked = runCommand(used, 'blpop', 'list', '0');
    t.equal(await runCommand(used, 'set', 'k', '1'), 'OK');
    await pollCommand(used, /blocked_clients:1/, 'info', 'clients');
    name.to = after;
    await runCommand(poolOf(t, { addr: before.addr }), 'replicaof', '127.0.0.1', String(after.port));
    t.match(await runCommand(used, 'set', 'k', '2'), /^refused: READONLY/);
    t.equal(await runCommand(used, 'set', 'k', '2'), 'OK', 'the next command goes to the new primary');
    t.equal(await runCommand(poolOf(t, { addr: after.addr }), 'get', 'k'), '2');
    t.match(await blocked, /^refused: UNBLOCKED/, 'the in-flight command on the old server gets its reply');
    t.strictSame(used.lines, ['Redis server is read-only or unavailable; reconnecting']);
  });

  t.test('mix.redis: keeps reading from a replica without reconnecting for every command', async (t) => {
    const [primary, replica] = [await started(t), await started(t)];
    const name = await address(t, replica);
    await runCommand(poolOf(t, { addr: primary.addr }), 'set', 'k', 'v');
    const used = poolOf(t, { addr: name.addr, poolSize: 1 });
    await runCommand(used, 'replicaof', '127.0.0.1', String(primary.port));
    await pollCommand(used, /"v"/, 'get', 'k');
    for (let i = 0; i < 100; i++) {
      t.match(await runCommand(used, 'set', 'k', '1'), /^refused: READONLY/);
      t.equal(await runCommand(used, 'get', 'k'), 'v');
    }
    t.ok(name.connections < 50, `${name.connections} connections for 200 commands`);
  });

  t.test('mix.redis: uses the primary that Sentinel reports, and follows a failover', async (t) => {
    const [one, two] = [await started(t), await started(t)];
    await runCommand(poolOf(t, { addr: two.addr }), 'replicaof', '127.0.0.1', String(one.port));
    // Wait for replication first, because Sentinel would need ten more seconds to discover a late replica.
    await pollCommand(poolOf(t, { addr: two.addr }), /master_link_status:up/, 'info', 'replication');
    await pollCommand(poolOf(t, { addr: one.addr }), /state=online/, 'info', 'replication');
    const file = join(folder, 'sentinel.conf');
    writeFileSync(file, `sentinel monitor main 127.0.0.1 ${one.port} 1\n`);
    const sentinel = await started(t, file, '--sentinel');
    const unusedAddress = `127.0.0.1:${await claimPort()}`;
    const used = poolOf(t, { sentinels: [unusedAddress, sentinel.addr], sentinelMaster: 'main', poolSize: 2 });
    t.equal(await runCommand(used, 'set', 'k', '1'), 'OK');
    t.match(String(await runCommand(used, 'info', 'server')), new RegExp(`tcp_port:${one.port}`));

    const sentinelPool = poolOf(t, { addr: sentinel.addr });
    await pollCommand(sentinelPool, /"master-link-status","ok"/, 'sentinel', 'replicas', 'main');
    t.equal(await runCommand(sentinelPool, 'sentinel', 'failover', 'main'), 'OK');
    await pollCommand(used, new RegExp(`tcp_port:${two.port}`), 'info', 'server');
    await pollCommand(used, /OK/, 'set', 'k', '2');
    t.equal(await runCommand(poolOf(t, { addr: two.addr }), 'get', 'k'), '2');

    const lost = poolOf(t, { sentinels: [unusedAddress], sentinelMaster: 'main' });
    t.match(
      await runCommand(lost, 'get', 'k'),
      /^refused: Redis "default" at primary "main" of .* is not reachable: All sentinels are unreachable/,
    );
    const unknown = poolOf(t, { sentinels: [sentinel.addr], sentinelMaster: 'other' });
    t.match(await runCommand(unknown, 'get', 'k'), /^refused: .* is not reachable: /);
  });

  t.test('mix.redis: discovers a cluster from one node and routes commands by key', async (t) => {
    const nodes = await Promise.all([0, 1, 2].map((i) => clusterNode(t, i)));
    const admins = nodes.map(({ addr }) => poolOf(t, { addr, poolSize: 1 }));
    const ranges = [
      [0, 5460],
      [5461, 10922],
      [10923, 16383],
    ] as const;
    for (const [i, [from, to]] of ranges.entries()) {
      await runCommand(admins[i]!, 'cluster', 'addslotsrange', `${from}`, `${to}`);
      // Redis resolves equal epochs in the background, which can give a moved slot back to its old owner.
      t.equal(await runCommand(admins[i]!, 'cluster', 'set-config-epoch', `${i + 1}`), 'OK');
    }
    for (const { port, bus } of nodes.slice(1))
      await runCommand(admins[0]!, 'cluster', 'meet', '127.0.0.1', `${port}`, `${bus}`);
    for (const admin of admins) {
      await pollCommand(admin, /cluster_state:ok.*cluster_slots_ok:16384.*cluster_known_nodes:3/s, 'cluster', 'info');
    }

    const unusedAddress = `127.0.0.1:${await claimPort()}`;
    const used = poolOf(t, { cluster: [unusedAddress, nodes[0]!.addr], poolSize: 2 });
    const keys = Array.from({ length: 30 }, (_, i) => `key:${i}`);
    for (const key of keys) t.equal(await runCommand(used, 'set', key, key), 'OK');
    for (const key of keys) t.equal(await runCommand(used, 'get', key), key);
    for (const admin of admins) t.ok(Number(await runCommand(admin, 'dbsize')) > 0, 'every node stores some keys');
    t.equal(await runCommand(used, 'eval', 'return redis.call("get", KEYS[1])', '1', 'key:3'), 'key:3');
    t.match(await runCommand(used, 'mget', 'key:1', 'key:2', 'key:3'), /^refused: CROSSSLOT/);

    const slot = String(await runCommand(used, 'cluster', 'keyslot', 'moving'));
    const from = ranges.findIndex(([first, last]) => Number(slot) >= first && Number(slot) <= last);
    const to = (from + 1) % 3;
    const id = String(await runCommand(admins[to]!, 'cluster', 'myid'));
    // An import raises the new owner's epoch. Otherwise a heartbeat of the old owner could take the slot back.
    const oldId = String(await runCommand(admins[from]!, 'cluster', 'myid'));
    t.equal(await runCommand(admins[to]!, 'cluster', 'setslot', slot, 'importing', oldId), 'OK');
    for (const at of [to, from]) t.equal(await runCommand(admins[at]!, 'cluster', 'setslot', slot, 'node', id), 'OK');
    t.equal(await runCommand(used, 'set', 'moving', 'x'), 'OK', 'a command follows a moved slot');
    t.equal(await runCommand(admins[to]!, 'get', 'moving'), 'x');

    await nodes[to]!.stop();
    t.match(
      await runCommand(used, 'get', 'moving'),
      /^refused: the connection to Redis .* was lost|is not reachable|ECONNREFUSED/,
    );
    const alive = keys.filter((key) => key !== 'moving');
    const replies = await Promise.all(alive.map((key) => runCommand(used, 'get', key)));
    t.ok(replies.filter((reply, i) => reply === alive[i]).length > 5, 'keys on the remaining nodes are still served');
  });

  t.test(
    'mix.redis: commands fail while a cluster is down at the first connection, and work once it is up',
    async (t) => {
      const node = await clusterNode(t, 3, '--cluster-require-full-coverage', 'yes');
      const admin = poolOf(t, { addr: node.addr });
      await runCommand(admin, 'cluster', 'addslots', '0');
      const used = poolOf(t, { cluster: [node.addr], maxPending: 1 });
      t.match(await runCommand(used, 'get', 'k'), /is not reachable: it is down, or one of its nodes did not respond$/);
      await runCommand(admin, 'cluster', 'addslotsrange', '1', '16383');
      await pollCommand(used, /^"OK"$/, 'set', 'k', 'v');
    },
  );

  t.test('mix.redis: keeps the connections to a cluster after a timeout', async (t) => {
    const node = await clusterNode(t, 4);
    const admin = poolOf(t, { addr: node.addr, poolSize: 1 });
    await runCommand(admin, 'cluster', 'addslotsrange', '0', '16383');
    const used = poolOf(t, { cluster: [node.addr], poolSize: 1, timeoutSeconds: 1 });
    await pollCommand(used, /^"OK"$/, 'set', 'k', 'v');
    const connections = async () => /total_connections_received:\d+/.exec(await runCommand(admin, 'info', 'stats'))[0];
    t.match(await runCommand(used, 'blpop', 'list', '0'), /did not respond within 1 s$/);
    const before = await connections();
    await runCommand(admin, 'rpush', 'list', 'x');
    await pollCommand(used, /^"v"$/, 'get', 'k');
    t.equal(await connections(), before);
  });
}

async function clusterNode(t: Test, i: number, ...more: string[]): Promise<RedisServer & { readonly bus: number }> {
  const bus = await claimPort();
  const file = join(folder, `nodes-${i}.conf`);
  const server = await started(
    t,
    ...['--cluster-enabled', 'yes', '--cluster-config-file', file, '--cluster-port', String(bus)],
    ...['--cluster-require-full-coverage', 'no', '--cluster-node-timeout', '5000'],
    ...['--cluster-announce-ip', '127.0.0.1', ...more],
  );
  return Object.assign(server, { bus });
}
