/** SUBSCRIBE commands whose reply the client does not wait for. The test decides when each is confirmed. */

import t, { type Test } from 'tap';
import type { Mesh } from '../../../src/adapters/redis/deps.js';
import { RedisListener } from '../../../src/adapters/redis/listener.js';
import type { AdapterHost } from '../../../src/api/adapter-host.js';
import { MeshError } from '../../../src/errors.js';
import { FairScheduler } from '../../../src/flow-control/fair-scheduler.js';
import { createHeapBudgets } from '../../../src/flow-control/heap-budget.js';
import { quietLog } from '../../node/cluster.js';
import { until } from '../../until.js';
import { LocalMesh } from '../local-mesh.js';
import { Raw, words } from './raw.js';

const reply = (verb: string, name: string, count: number): string =>
  `*3\r\n$${verb.length}\r\n${verb}\r\n$${name.length}\r\n${name}\r\n:${count}\r\n`;

async function start(t: Test, overrides: Partial<AdapterHost> = {}) {
  const local = new LocalMesh(() => true);
  const { subscribe, release, unsubscribe } = local;
  const mesh = { newClientId: () => '1', defineRequest() {}, subscribe, release, unsubscribe } as unknown as Mesh;
  const host: AdapterHost = {
    scheduler: new FairScheduler(() => 0),
    outbound: { track() {}, recordWrite() {} },
    accept: (socket, taken) => taken(socket, { ip: '127.0.0.1', port: 1 }),
    open: true,
    login() {},
    refusal: () => null,
    isValid: () => true,
    failed() {},
    ...overrides,
  };
  const limits = {
    maxBodyBytes: 1024,
    maxConnections: 1,
    maxBackpressureBytes: 1e6,
    maxSubscriptions: 4,
    maxPatterns: 4,
  };
  const adapter = new RedisListener(
    { bind: '127.0.0.1', port: 0, isEnabled: true, isCluster: false, requestTimeoutMs: 60_000, ...limits },
    { mesh, host, budgets: createHeapBudgets(), log: quietLog(), meter: { count() {}, observe() {} } },
  );
  await adapter.listen();
  t.teardown(() => adapter.close(0));
  const confirmAll = (): void => {
    for (const name of [...local.pending].reverse()) local.confirm(name);
  };
  const confirmFirst = (): void => local.confirm([...local.pending][0]);
  return { client: await Raw.open(t, `127.0.0.1:${adapter.port}`), local, confirmFirst, confirmAll };
}

t.test(
  'Redis listener: a SUBSCRIBE queued behind an unconfirmed one collects messages, and replies keep their order',
  async (t) => {
    const { client, local, confirmAll } = await start(t);
    client.socket.write('SUBSCRIBE a\r\n');
    await until(() => local.names.includes('a'));
    client.socket.write('UNSUBSCRIBE\r\nSUBSCRIBE b\r\n');
    await until(() => local.names.includes('b'));
    t.equal(local.deliver({ channel: 'b', data: Buffer.from('early'), binary: false }), 1);
    confirmAll();
    await client.expect(
      reply('subscribe', 'a', 1) +
        reply('unsubscribe', 'a', 0) +
        reply('subscribe', 'b', 1) +
        words('message', 'b', 'early'),
    );
  },
);

t.test(
  'Redis listener: a queued SUBSCRIBE collects messages after a queued UNSUBSCRIBE of the same channel',
  async (t) => {
    const { client, local, confirmFirst, confirmAll } = await start(t);
    client.socket.write('SUBSCRIBE a\r\nUNSUBSCRIBE a\r\nSUBSCRIBE b\r\nSUBSCRIBE a\r\n');
    await until(() => local.names.includes('b'));
    // Only the first command is confirmed, so the last one stays queued behind the subscribe to b.
    confirmFirst();
    await client.expect(reply('subscribe', 'a', 1) + reply('unsubscribe', 'a', 0));
    t.equal(local.deliver({ channel: 'a', data: Buffer.from('early'), binary: false }), 1);
    confirmAll();
    await client.expect(reply('subscribe', 'b', 1) + reply('subscribe', 'a', 2) + words('message', 'a', 'early'));
  },
);

t.test('Redis listener: a queued SUBSCRIBE that is refused delivers nothing and leaves no subscription', async (t) => {
  let calls = 0;
  const refusal = () => (++calls === 1 ? null : new MeshError('overloaded', 'too many calls'));
  const { client, local, confirmAll } = await start(t, { refusal });
  client.socket.write('SUBSCRIBE a\r\nSUBSCRIBE b\r\n');
  await until(() => local.names.includes('b'));
  local.deliver({ channel: 'b', data: Buffer.from('secret'), binary: false });
  confirmAll();
  await client.expect(`${reply('subscribe', 'a', 1)}-ERR too many calls\r\n`);
  t.strictSame(local.names, ['a']);
});

t.test(
  'Redis listener: queued subscriptions count against the limit and are answered before a later protocol error',
  async (t) => {
    const { client, local, confirmAll } = await start(t);
    client.socket.write('SUBSCRIBE a\r\nSUBSCRIBE b c d e\r\n*x\r\n');
    await until(() => local.names.includes('d'));
    t.strictSame(local.names, ['a', 'b', 'c', 'd']);
    confirmAll();
    await client.closed;
    t.match(
      client.text,
      /\r\nd\r\n:4\r\n-ERR cannot subscribe to 'e'.*\r\n-ERR Protocol error: invalid multibulk length\r\n$/,
    );
    t.equal(local.names.length, 0);
  },
);

t.test('Redis listener: queued subscriptions end when the client disconnects', async (t) => {
  const { client, local } = await start(t);
  client.socket.write('SUBSCRIBE a\r\nSUBSCRIBE b\r\n');
  await until(() => local.names.includes('b'));
  client.socket.resetAndDestroy();
  await until(() => local.names.length === 0);
  t.end();
});
