/** Tests mix.redis against a real redis-server. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer as createTcpServer } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { createServer } from 'node:tls';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { claimPort } from '../../support/ports.js';
import { stall } from '../../support/stall.js';
import { until } from '../../support/until.js';
import { hasRedis, poolOf, RedisServer, runCommand } from './redis-server.js';

t.test('mix.redis: the error for an unreachable server includes its address and the cause', async (t) => {
  const addr = `127.0.0.1:${await claimPort()}`;
  const pool = poolOf(t, { addr });
  t.equal(
    await runCommand(pool, 'get', 'k'),
    `refused: Redis "default" at ${addr} is not reachable: connect ECONNREFUSED ${addr}`,
  );
  t.match(await runCommand(pool, 'get k'), /^refused: "GET K" is not the name of a Redis command/);
  t.match(await runCommand(pool, 'multi'), /^refused: MULTI needs a dedicated connection/);
});

t.test('mix.redis: TLS connections send the host name with SNI', async (t) => {
  const names: string[] = [];
  const server = createServer({
    SNICallback(name, done) {
      names.push(name);
      done(new Error('no certificate'));
    },
  }).listen(0, 'localhost');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const addr = `localhost:${(server.address() as AddressInfo).port}`;
  for (const settings of [{ addr }, { sentinels: [addr] }, { cluster: [addr] }]) {
    names.length = 0;
    await runCommand(poolOf(t, { ...settings, tls: true }), 'ping');
    t.strictSame([...new Set(names)], ['localhost'], Object.keys(settings)[0]);
  }
});

if (!hasRedis) t.pass('redis-server is not installed (apt-get install redis-server)', { skip: true });
else {
  const server = new RedisServer(await claimPort());
  await server.start();
  t.teardown(() => server.stop());

  t.test('mix.redis: preserves reply types', async (t) => {
    const pool = poolOf(t, { addr: server.addr, poolSize: 2 });
    t.equal(await runCommand(pool, 'set', 'k', 'v'), 'OK');
    t.equal(await runCommand(pool, 'GET', 'k'), 'v');
    t.equal(await runCommand(pool, 'get', 'nothing'), null);
    t.equal(await runCommand(pool, 'incr', 'n'), 1n);
    t.equal(await runCommand(pool, 'incrby', 'n', '9223372036854775806'), 9223372036854775807n, 'integers are exact');
    t.equal(await runCommand(pool, 'get', 'n'), '9223372036854775807', 'a numeric bulk string stays a string');
    const bytes = Buffer.from(Array.from({ length: 256 }, (_, i) => i));
    t.equal(await runCommand(pool, 'set', bytes, bytes), 'OK');
    t.equal(await runCommand(pool, 'get', bytes), bytes.toString('latin1'), 'keys and values are binary-safe');
    t.equal(await runCommand(pool, 'set', 'empty', ''), 'OK');
    t.equal(await runCommand(pool, 'get', 'empty'), '');
    await runCommand(pool, 'hset', 'h', 'a', '1', 'b', '2');
    t.strictSame(await runCommand(pool, 'hgetall', 'h'), ['a', '1', 'b', '2'], 'an HGETALL reply stays a list');
    t.strictSame(await runCommand(pool, 'eval', 'return {1, "x", {2, false, {}}, redis.error_reply("NO way")}', '0'), [
      1n,
      'x',
      [2n, null, []],
      'refused: NO way',
    ]);
    t.match(await runCommand(pool, 'incr', 'k'), /^refused: ERR value is not an integer/);
    t.match(await runCommand(pool, 'nosuchcommand'), /^refused: ERR unknown command/);
  });

  t.test('mix.redis: supports TLS and rejects untrusted certificates', async (t) => {
    const file = (name: string) => fileURLToPath(new URL(`../../api/fixtures/first.${name}.pem`, import.meta.url));
    const certificate = ['--tls-cert-file', file('cert'), '--tls-key-file', file('key'), '--tls-auth-clients', 'no'];
    const port = await claimPort();
    const secure = new RedisServer(port, ['--port', '0', '--tls-port', String(port), ...certificate]);
    await secure.start();
    t.teardown(() => secure.stop());
    const [untrusting, trusting] = [
      poolOf(t, { addr: secure.addr, tls: true }),
      poolOf(t, { addr: secure.addr, tls: true }),
    ];
    t.match(await runCommand(untrusting, 'get', 'k'), /is not reachable: self-signed certificate/);
    process.env.NODE_TLS_REJECT_UNAUTHORIZED = '0';
    t.teardown(() => delete process.env.NODE_TLS_REJECT_UNAUTHORIZED);
    const value = 'v'.repeat(1_000_000);
    t.equal(await runCommand(trusting, 'set', 'k', value), 'OK');
    t.equal(await runCommand(trusting, 'get', 'k'), value);
  });

  t.test('mix.redis: commands fail if the configured database does not exist', async (t) => {
    const inDatabase = (db: number) => poolOf(t, { addr: server.addr, db });
    const missing = inDatabase(20);
    for (let i = 0; i < 2; i++)
      t.match(await runCommand(missing, 'set', 'where', '20'), /cannot select database 20 .*DB index is out of range/);
    t.equal(await runCommand(inDatabase(3), 'set', 'where', '3'), 'OK');
    t.equal(await runCommand(inDatabase(3), 'get', 'where'), '3');
    t.equal(await runCommand(inDatabase(0), 'get', 'where'), null);
  });

  t.test('mix.redis: a blocking command does not delay other commands', async (t) => {
    const pool = poolOf(t, { addr: server.addr, poolSize: 2 });
    const blocked = runCommand(pool, 'blpop', 'list', '0');
    t.equal(await runCommand(pool, 'rpush', 'list', 'x'), 1n);
    t.strictSame(await blocked, ['list', 'x']);
  });

  t.test('mix.redis: enforces the command timeout and the pending limit', async (t) => {
    const pool = poolOf(t, { addr: server.addr, poolSize: 1, timeoutSeconds: 1, maxPending: 2 });
    // The timeout also applies to the handshake, which can fail on a busy machine.
    await until(async () => (await runCommand(pool, 'ping')) === 'PONG');
    const [first, second, third] = [
      runCommand(pool, 'blpop', 'no', '0'),
      runCommand(pool, 'ping'),
      runCommand(pool, 'ping'),
    ];
    t.equal(await third, 'refused: more than 2 commands are pending for Redis "default" (maxPending)');
    t.strictSame(pool.drops, ['redis_full'], 'the drop is counted');
    t.match(await first, /^refused: Redis "default" at .* did not respond within 1 s$/);
    await second;
  });

  t.test('mix.redis: replaces all connections after a timeout, because their packets may vanish', async (t) => {
    const sockets = [];
    const proxy = createTcpServer((client) => {
      const pair = [client, connect(server.port, '127.0.0.1')];
      for (const [i, socket] of pair.entries()) socket.on('error', () => {}).pipe(pair[1 - i]);
      sockets.push(...pair);
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    t.teardown(() => {
      for (const socket of sockets) socket.destroy();
      proxy.close();
    });
    const pool = poolOf(t, { addr: `127.0.0.1:${proxy.address().port}`, poolSize: 3, timeoutSeconds: 1 });
    const pingAll = () => Promise.all([1, 2, 3].map(() => runCommand(pool, 'ping')));
    await until(async () => (await pingAll()).every((reply) => reply === 'PONG'));
    for (const socket of sockets) socket.unpipe();
    t.match(await runCommand(pool, 'ping'), /did not respond within 1 s$/);
    // The timeout also applies to the handshake of a new connection, which can fail on a busy machine.
    for (const reply of await pingAll()) t.match(reply, /^PONG$|is not reachable: Command timed out/);
  });

  t.test('mix.redis: returns a reply that arrived while this process was stalled', async (t) => {
    const pool = poolOf(t, { addr: server.addr, poolSize: 1, timeoutSeconds: 1 });
    await until(async () => (await runCommand(pool, 'ping')) === 'PONG');
    await setImmediate();
    const reply = runCommand(pool, 'ping');
    stall(1200);
    t.equal(await reply, 'PONG');
  });

  t.test('mix.redis: fails pending commands when the connection breaks, then reconnects', async (t) => {
    const pool = poolOf(t, { addr: server.addr, poolSize: 1 });
    t.equal(await runCommand(pool, 'ping'), 'PONG');
    const waiting = runCommand(pool, 'blpop', 'no', '0');
    await server.stop();
    t.match(await waiting, /^refused: the connection to Redis .* was lost; the command may or may not have run$/);
    t.match(await runCommand(pool, 'ping'), /^refused: Redis .* is not reachable: connect ECONNREFUSED/);
    await server.start();
    await until(async () => (await runCommand(pool, 'ping')) === 'PONG');
    t.strictSame(
      pool.lines.slice(-2),
      ['Redis is not reachable', 'Redis is reachable again'],
      'the outage and the recovery are each logged once',
    );
  });
}
