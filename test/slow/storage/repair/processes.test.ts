/** Follows "Repair a damaged store" in docs/storage-recovery.md with real nodes and the real command. */

import { execFile } from 'node:child_process';
import { chownSync, cpSync, readdirSync, readFileSync, renameSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { decodeHead } from '../../../../src/storage/records/head-record.js';
import { chunkKey, headKey, NODE_KEY } from '../../../../src/storage/records/keys.js';
import { ALONE, run } from '../../../cli/running.js';
import { DurableCluster } from '../../../processes/durable-cluster.js';
import { compactFaultily, recordsOf } from '../../../storage/repair/faulty-compaction.js';
import { Scenario, tamper } from '../../../storage/repair/scenario.js';
import { holdsText } from '../../../storage/stores.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { missing } from '../../../support/missing.js';
import { MAIN, NODE } from '../../../support/program.js';
import { withoutProgress } from '../../../support/progress.js';
import { until } from '../../../support/until.js';

const UNSHARE = ['--user', '--map-root-user', '--mount'];
const LUMESH = `lumesh() { "${NODE}" "${MAIN}" "$@"; }`;

function execute(program: string, ...args: string[]): Promise<{ code: unknown; output: string }> {
  return new Promise((resolve) =>
    execFile(program, args, (error, stdout, stderr) => resolve({ code: error?.code ?? 0, output: stdout + stderr })),
  );
}

const storage = (...args: string[]) => execute(NODE, MAIN, 'storage', ...args);

/** Runs steps 2 and 4 of the guide, and returns the report. `more` is appended to the source of the repair. */
async function followGuide(t: Test, directory: string, more = ''): Promise<string> {
  const guide = readFileSync(new URL('../../../../docs/storage-recovery.md', import.meta.url), 'utf8');
  const blocks = guide.split(/```(?:sh\n)?/).map((text) => text.trim());
  const steps = ['lumesh storage repair', 'mkdir /backup/original'].map((start) =>
    blocks.find((one) => one.startsWith(start)),
  );
  const script = steps
    .join('\n')
    .replace('/var/lib/lumesh', `$&${more}`)
    .replaceAll('/var/lib/lumesh', '"$1"')
    .replaceAll('/backup', '"$2"');
  const { code, output } = await execute('sh', '-ec', `${LUMESH}\n${script}`, 'sh', directory, temporaryDirectory(t));
  t.equal(code, 0, output);
  return output;
}

/** Starts a single node, and waits until durable history is in `state`. */
async function start(t: Test, directory: string, state = 'settled') {
  const running = run(t, [
    ...ALONE,
    'servers=[{port: 0, bind: 127.0.0.1, protocol: durable-streams}]',
    'streams.defaultTtlSeconds=1d',
    'access.users=[{username: backend, password: a-password}]',
    'node.id=a',
    `storage.directory=${directory}`,
    'storage.bootstrap=1',
    'storage.minFreeBytes=16777216',
    'history=[{channels: ["orders.*"], durable: true, size: 100, ttlSeconds: 300}, {channels: ["board"], durable: true, map: {}}]',
  ]);
  const { api: port, clients } = await running.line(({ msg }) => msg === 'ready');
  const api = `127.0.0.1:${port}`;
  const headers = { 'content-type': 'application/json', authorization: `Basic ${btoa('backend:a-password')}` };
  const call = async (method: string, body: object = {}) =>
    JSON.parse(
      await (await fetch(`http://${api}/v2/${method}`, { method: 'POST', headers, body: JSON.stringify(body) })).text(),
    );
  await until(async () => {
    const [node] = (await call('storage.status')).nodes;
    return node.state === state && (state === 'settled' || node.storage.obstacle !== null);
  });
  return {
    running,
    call,
    login: ['--api', api, '--user', 'backend:a-password'],
    publish: async (channel: string, data: string): Promise<string> =>
      (await call('publish', { channel, data, idempotencyKey: data })).position,
    messages: async (channel: string): Promise<string[]> =>
      (await call('history', { channel })).messages.map(({ data }) => data),
    recovers: async (channel: string, since: string): Promise<boolean> =>
      (await call('history', { channel, since })).recovered,
    stream: (method: string, body?: string) =>
      fetch(`http://${(clients as string[])[0]}/v1/stream/answer`, { method, headers, body }),
    async stop(): Promise<void> {
      running.signal('SIGTERM');
      await running.ended;
    },
  };
}

const loseChunk = (directory: string, channel: string, offset: number): Promise<void> =>
  tamper(directory, (database) =>
    database.del(chunkKey(decodeHead(database.getSync(headKey(channel))!).logId, offset)),
  );

t.test('storage repair: a single node serves all its data again after its store was moved aside', async (t) => {
  const data = join(temporaryDirectory(t), 'data');
  let node = await start(t, data);
  const positions: string[] = [];
  for (const text of ['1', '2', '3']) positions.push(await node.publish('orders.damaged', text));
  const intact = await node.publish('orders.intact', 'a');
  await node.publish('orders.intact', 'b');
  const [job, leased] = ['orders.intact', 'orders.damaged'].map((channel) => ({ channel, consumer: 'workers' }));
  const [{ lease }] = (await node.call('consumers.pull', { ...job, max: 1 })).messages;
  await node.call('consumers.ack', { ...job, leases: [lease] });
  await node.call('consumers.pull', { ...leased, max: 2, leaseSeconds: 3600 });
  await node.call('map.set', { channel: 'board', key: 'k', data: 'v' });
  await node.stream('PUT', '"hello"');
  await node.call('tokens.revoke', { user: 'before', ttlSeconds: 3600 });
  await node.stop();
  await loseChunk(data, 'orders.damaged', 2);
  // systemd makes the state directory of a dynamic user a symbolic link.
  renameSync(data, `${data}-private`);
  symlinkSync(`${data}-private`, data);
  t.match(await storage('verify', data), { code: 1, output: /run lumesh storage repair/ });

  node = await start(t, data, 'waiting');
  t.match(await node.running.line(({ event }) => event === 'storage_damaged'), { msg: /lumesh storage repair/ });
  t.match((await storage('status', ...node.login)).output, /run `lumesh storage repair`/);
  await node.call('tokens.revoke', { user: 'after', ttlSeconds: 3600 });
  await node.stop();
  t.match(
    await followGuide(t, data),
    /"orders.damaged": kept 2, lost 1 \(offset 2\); its clients get recovered: false/,
  );

  node = await start(t, data);
  t.strictSame(await node.messages('orders.damaged'), ['1', '3']);
  t.equal(await node.recovers('orders.damaged', positions[0]), false);
  t.equal(await node.recovers('orders.intact', intact), true);
  t.equal(await node.publish('orders.intact', 'a'), intact, 'the idempotency key is remembered');
  t.match(await node.publish('orders.damaged', '4'), /:4$/);
  t.match(await node.call('consumers.pull', { ...job, max: 9 }), { messages: [{ data: 'b' }], gap: false });
  t.match(await node.call('consumers.pull', { ...leased, max: 9 }), {
    messages: [{ data: '3' }, { data: '4' }],
    gap: true,
  });
  t.match(await node.call('map.get', { channel: 'board' }), { entries: [{ key: 'k', data: 'v' }] });
  t.strictSame(await (await node.stream('GET')).json(), ['hello']);
  t.match(JSON.stringify(await node.call('tokens.revocations')), /"after".*"before"/);
  await node.stop();
  t.match(await storage('verify', data), { code: 0 });
});

t.test('storage repair: clients keep their positions after a faulty compaction of LevelDB', async (t) => {
  const [data, copy] = [temporaryDirectory(t), temporaryDirectory(t)];
  let node = await start(t, data);
  await node.publish('orders.1', '1');
  await node.stop();
  cpSync(data, copy, { recursive: true });
  node = await start(t, data);
  const position = await node.publish('orders.1', '2');
  await node.stop();
  await compactFaultily(copy, await recordsOf(data), headKey('orders.1'));
  t.match(await followGuide(t, copy), /without any loss/);
  node = await start(t, copy);
  t.strictSame(await node.messages('orders.1'), ['1', '2']);
  t.equal(await node.recovers('orders.1', position), true);
  await node.stop();
});

t.test(
  'storage repair: saves the messages that a node accepted after forget, and replaces a lost identity',
  async (t) => {
    const data = temporaryDirectory(t);
    let node = await start(t, data);
    const [used, idle] = [await node.publish('orders.used', 'old'), await node.publish('orders.idle', 'old')];
    await node.stop();
    await tamper(data, (database) => database.del(NODE_KEY));
    node = await start(t, data, 'waiting');
    await storage('forget', 'a', '--yes', ...node.login);
    await node.publish('orders.used', 'new');
    await node.stop();
    t.match(
      (await storage('repair', data, temporaryDirectory(t))).output,
      /no messages of the earlier store .*damaged/,
    );
    t.match(await followGuide(t, data, `/damaged/${readdirSync(join(data, 'damaged'))[0]}`), /after the damage/);
    t.ok(holdsText(join(data, 'set-aside'), '"text":"new"'));
    node = await start(t, data);
    t.strictSame(await node.messages('orders.used'), ['old']);
    t.strictSame([await node.recovers('orders.used', used), await node.recovers('orders.idle', idle)], [false, true]);
    t.not((await node.publish('orders.idle', 'next')).split(':')[0], idle.split(':')[0], 'a new epoch begins');
    await node.stop();
  },
);

for (const damagedNodes of [1, 3])
  t.test(`storage repair: a cluster loses no message if ${damagedNodes} of its 3 stores are repaired`, async (t) => {
    const cluster = new DurableCluster(t);
    const nodes = await cluster.add(3);
    await cluster.start();
    await cluster.settled();
    for (let i = 0; i < 24; i++)
      await until(async () => (await cluster.publish(nodes[0].addresses.api)).status === 200);
    await Promise.all(nodes.map((node) => node.end('SIGTERM')));
    for (const [i, node] of nodes.slice(0, damagedNodes).entries()) {
      const directory = cluster.directoryOf(node);
      for (const channel of ['orders.a', 'orders.b', 'orders.c']) await loseChunk(directory, channel, i + 1);
      await tamper(directory, (database) => database.del(headKey(`orders.${'def'[i]}`)));
      t.match(await storage('repair', directory, temporaryDirectory(t)), { code: 1, output: /start the node/ });
      await followGuide(t, directory, ' --replicas-lost');
    }
    await cluster.start();
    await cluster.settled();
    // A channel is reset only if none of its replicas was intact.
    const reset = damagedNodes === 3 ? cluster.ledger.filter(({ channel }) => channel <= 'orders.c') : [];
    cluster.ledger.splice(0, Number.POSITIVE_INFINITY, ...cluster.ledger.filter((one) => !reset.includes(one)));
    t.equal((await cluster.check(nodes[0])).size, 24);
    if (reset.length > 0) t.equal(await cluster.reconnect(nodes[0], reset[0]), false);
  });

t.test('storage repair: prints JSON, and escapes the control characters in the name of a channel', async (t) => {
  const scenario = await Scenario.start(t);
  const channel = 'a\u001b[2J\u009b';
  for (let i = 0; i < 2; i++) await scenario.publish(channel);
  await scenario.lose(chunkKey(1, 1));
  t.match((await storage('repair', scenario.directory, temporaryDirectory(t))).output, '"a\\u001b[2J\\x9b": kept 1');
  const { output } = await storage('repair', scenario.directory, temporaryDirectory(t), '--json');
  t.match(JSON.parse(withoutProgress(output)).stores, [
    { isComplete: false, affected: [{ channel, lost: [{ from: 1, to: 1 }] }] },
  ]);
});

const skip = missing('unshare', ...UNSHARE, 'true');
t.test('storage repair: reads a read-only file system, and refuses a target that is too small', { skip }, async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.publish('a');
  await scenario.store.close();
  const repairAfter = (mount: string) => {
    const script = `${LUMESH}; ${mount} && lumesh storage repair "$1" "$2"`;
    return execute('unshare', ...UNSHARE, 'sh', '-c', script, 'sh', scenario.directory, temporaryDirectory(t));
  };
  t.match(await repairAfter('mount --bind -o ro "$1" "$1"'), { code: 0, output: /without any loss.*is read-only/s });
  t.match(await repairAfter('mount -t tmpfs -o size=512k none "$2"'), {
    code: 1,
    output: /No space left for the repaired store/,
  });
});

t.test('storage repair: gives the result the owner of the source if root runs it', async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.store.close();
  const owner = process.geteuid?.() === 0 ? 1000 : statSync(scenario.directory).uid;
  chownSync(scenario.directory, owner, statSync(scenario.directory).gid);
  const target = temporaryDirectory(t);
  await storage('repair', scenario.directory, target);
  t.strictSame(
    ['', 'db/CURRENT', 'lumesh.marker'].map((name) => statSync(join(target, name)).uid),
    [owner, owner, owner],
  );
});
