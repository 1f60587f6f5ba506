/** Runs `lumesh storage export` as a user does, and follows docs/export.md with a real node. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { text as textOf } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { findBackup } from '../../../src/storage/offline/cluster-backup/manifest.js';
import { ALONE, run } from '../../cli/running.js';
import { call as callV1, DurableCluster } from '../../processes/durable-cluster.js';
import { Scenario } from '../../storage/repair/scenario.js';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';
import { MAIN, NODE } from '../../support/program.js';
import { withoutProgress } from '../../support/progress.js';
import { until } from '../../support/until.js';

const USER = 'backend:a-password';
const UNSHARE = ['--user', '--map-root-user', '--mount'];

function launch(command: readonly string[], env: Record<string, string> = {}) {
  const child = spawn(command[0], command.slice(1), { env: { PATH: process.env.PATH, ...env } });
  // A program that fails does not read the rest of its input.
  child.stdin.on('error', () => undefined);
  const ended = Promise.all([once(child, 'close'), textOf(child.stderr)]);
  return { child, ended: ended.then(([[code], stderr]) => ({ code, stderr: withoutProgress(stderr) })) };
}

async function execute(command: readonly string[], env: Record<string, string> = {}, input = '') {
  const { child, ended } = launch(command, env);
  child.stdin.end(input);
  return { stdout: await textOf(child.stdout), ...(await ended) };
}

const storage = (...args: string[]): string[] => [NODE, MAIN, 'storage', ...args];
const linesOf = (output: string) => output.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));

async function start(t: Test, directory: string) {
  const running = run(t, [
    ...ALONE,
    'servers=[{port: 0, bind: 127.0.0.1, protocol: durable-streams}]',
    'streams.defaultTtlSeconds=1d',
    'access.users=[{username: backend, password: a-password}]',
    'node.id=a',
    `storage.directory=${directory}`,
    'storage.bootstrap=1',
    'storage.minFreeBytes=16777216',
    'history=[{channels: ["*:board"], durable: true, map: {}}, {channels: ["*"], durable: true, ttlSeconds: 300, size: 5000}]',
  ]);
  const { api: port, clients } = await running.line(({ msg }) => msg === 'ready');
  const env = { LUMESH_API: `http://127.0.0.1:${port}`, LUMESH_USER: USER };
  const headers = { 'content-type': 'application/json', authorization: `Basic ${btoa(USER)}` };
  const call = async (method: string, params: object = {}) => {
    const request = { method: 'POST', headers, body: JSON.stringify(params) };
    const result = JSON.parse(await (await fetch(`${env.LUMESH_API}/v2/${method}`, request)).text());
    if (result.error) throw new Error(`${method} failed: ${result.error.message}`);
    return result;
  };
  await until(async () => (await call('storage.status')).nodes[0].state === 'settled');
  return {
    running,
    env,
    call,
    history: async (channel: string) => (await call('history', { channel, limit: 10_000, withTimes: true })).messages,
    stream: (method: string, body: string) =>
      fetch(`http://${(clients as string[])[0]}/v1/stream/acme/answer`, { method, headers, body }),
  };
}

t.test('storage import: recovers a tenant from an export, although the node is killed meanwhile', async (t) => {
  const [data, backup] = ['data', 'backup'].map((name) => join(temporaryDirectory(t), name));
  const startedAt = Date.now();
  let node = await start(t, data);
  const payloads = [{ base64: 'AP8KgA==' }, { data: '' }, { data: '12' }, { data: 'é\u2028\n' }, { data: { a: [1] } }];
  for (const from of [0, 600]) {
    const publishes = Array.from({ length: 600 }, (_, i) => ({
      channel: 'acme:chat',
      idempotencyKey: `key-${from + i}`,
      ...(payloads[i % 100] ?? { data: `message ${from + i}` }),
    }));
    await node.call('batch', { publishes, ordered: true });
  }
  const { position } = await node.call('publish', { channel: 'acme:notes', data: 'secret' });
  await node.call('publish', { channel: 'acme:notes', data: 'edited', erases: [position], edit: true });
  await node.call('publish', { channel: 'globex:chat', data: 'other tenant' });
  const board = { channel: 'acme:board' };
  for (const key of ['kept', 'removed', 'changed']) await node.call('map.set', { ...board, key, data: 'old' });
  await node.call('map.set', { ...board, key: 'kept', base64: 'AP8=', version: 7, versionEpoch: 'e' });
  await node.call('map.remove', { ...board, key: 'removed' });
  await node.stream('PUT', '"Hello"');
  await node.stream('POST', '[1,2]');
  const original = await node.history('acme:chat');
  t.match(await execute(storage('backup', backup), node.env), { code: 0 });
  for (const channel of ['acme:chat', 'acme:notes']) await node.call('history.purge', { channel });
  await node.call('map.clear', board);
  await node.call('map.set', { ...board, key: 'changed', data: 'new' });

  const { code, stdout, stderr } = await execute(storage('export', backup, '--channel', 'acme:*'));
  t.strictSame([code, stderr], [0, 'exported 1203 lines from 3 channels\n']);
  const chat = linesOf(stdout).filter(({ channel }) => channel === 'acme:chat');
  t.strictSame(
    chat.map(({ position, key, text, base64 }) => [position, key, text, base64]),
    original.map(({ position, data, base64 }, i) => [position, `key-${i}`, data, base64]),
  );
  const times = linesOf(stdout).map(({ time }) => Date.parse(time));
  t.ok(Math.min(...times) > startedAt - 60_000 && Math.max(...times) < Date.now() + 60_000, 'the times are dates');
  t.match(linesOf((await execute(storage('export', backup, '--stream', 'acme/*'))).stdout), [
    { stream: 'acme/answer', contentType: 'application/json', text: '["Hello"]' },
    { text: '[1,2]' },
  ]);

  const script = storage('import', '-');
  const interrupted = launch(script, node.env);
  const middle = stdout.indexOf('"key-1100"');
  interrupted.child.stdin.write(stdout.slice(0, middle));
  await until(async () => (await node.history('acme:chat')).length > 0, 'the first messages are stored');
  node.running.signal('SIGKILL');
  await node.running.ended;
  interrupted.child.kill();
  await interrupted.ended;
  node = await start(t, data);
  t.ok((await node.history('acme:chat')).length < original.length);
  const payloadsOf = (messages: Record<string, string>[]) => messages.map(({ data, base64 }) => [data, base64]);
  for (const attempt of ['completes the recovery', 'changes nothing']) {
    t.match(await execute(script, node.env, stdout), { stdout: /^skipped \d+ messages that an earlier/m, code: 0 });
    t.strictSame(payloadsOf(await node.history('acme:chat')), payloadsOf(original), attempt);
    t.strictSame(payloadsOf(await node.history('acme:notes')), [['edited', undefined]]);
    t.strictSame((await node.call('map.get', board)).entries, [
      { key: 'changed', data: 'new', asString: true },
      { key: 'kept', version: '7', versionEpoch: 'e', base64: 'AP8=' },
    ]);
  }
  const refused = '{"channel":"acme:board","position":"a-b:1","text":"a map refuses this"}\n';
  t.match(await execute(script, node.env, refused), {
    code: 1,
    stdout: /^$/,
    stderr: /line 1: invalid_argument: .*is a map/,
  });

  node.running.signal('SIGTERM');
  await node.running.ended;
  const again = linesOf((await execute(storage('export', data, '--channel', 'acme:chat'))).stdout);
  const formOf = ({ text, base64, asString }: Record<string, unknown>) => [text, base64, asString];
  t.strictSame(again.map(formOf), chat.map(formOf), 'asString is recovered too');
});

t.test('storage export: a backup of more nodes than replicas yields each channel once', async (t) => {
  const cluster = new DurableCluster(t);
  await cluster.add(5);
  await cluster.start();
  await cluster.settled();
  const { api } = cluster.nodes[0].addresses;
  const channels = Array.from({ length: 40 }, (_, i) => `orders.${10 + i}`);
  const publishAll = (data: string) =>
    Promise.all(
      channels.map(async (channel) => [channel, data, (await callV1(api, 'publish', { channel, data })).body.position]),
    );
  const [first, second] = [await publishAll('first'), await publishAll('second')];
  const backups = temporaryDirectory(t);
  t.match(await execute(storage('backup', backups, '--cluster', '--api', api)), { code: 0 });
  await cluster.kill();
  const exported = async (directory: string) => {
    const { stdout, ...result } = await execute(storage('export', directory, '--channel', 'orders.*'));
    return { ...result, messages: linesOf(stdout).map(({ channel, text, position }) => [channel, text, position]) };
  };
  const messages = first.flatMap((message, i) => [message, second[i]]);
  const whole = await exported(backups);
  t.match(whole, { code: 0, stderr: /^reading the backup of .*\nexported 80 lines from 40 channels\n$/ });
  t.strictSame(whole.messages, messages);

  const { path, manifest } = (await findBackup(backups))!;
  const folder = join(path, manifest.stores[0].folder);
  const part = await exported(folder);
  t.match(part, { code: 0, stderr: /stored only on other nodes/ });
  t.equal(part.messages.length, 2 * manifest.stores[0].channels);
  rmSync(folder, { recursive: true });
  const damaged = await exported(path);
  t.match(damaged, { code: 1, stderr: /member-\d was left out because it is damaged: its files are missing/ });
  t.strictSame(damaged.messages, messages);
});

async function largeStore(t: Test): Promise<string> {
  const scenario = await Scenario.start(t);
  await scenario.publish('a', 1000, { padding: 2000 });
  await scenario.store.close();
  return scenario.directory;
}

t.test('storage export: removes its working files if the reader leaves or a signal arrives', async (t) => {
  const [directory, TMPDIR] = [await largeStore(t), temporaryDirectory(t)];
  for (const code of [0, 143]) {
    const { child, ended } = launch(storage('export', directory, '--channel', 'a'), { TMPDIR });
    await once(child.stdout, 'readable');
    t.equal(readdirSync(TMPDIR).length, 1);
    if (code === 0) child.stdout.destroy();
    else child.once('exit', () => child.stdout.destroy()).kill('SIGTERM');
    t.strictSame(await ended, { code, stderr: '' });
    t.strictSame(readdirSync(TMPDIR), []);
  }
});

t.test('storage export: --output writes the lines to a private file', async (t) => {
  const [directory, file] = [await largeStore(t), join(temporaryDirectory(t), 'lines.jsonl')];
  const exported = (...args: string[]) => execute(storage('export', directory, '--channel', 'a', ...args));
  t.hasStrict(await exported('--output', file), { code: 0, stdout: '' });
  t.ok(readFileSync(file, 'utf8') === (await exported()).stdout);
  t.equal(statSync(file).mode & 0o777, 0o600);
  t.match(await exported('--output', join(file, 'a')), { code: 1, stderr: /^lumesh: cannot write to .*ENOTDIR/ });
});

t.test('storage export: fails if a pattern is missing, invalid or without a match', async (t) => {
  const directory = await largeStore(t);
  const exported = (...args: string[]) => execute(storage('export', directory, ...args));
  t.match(await exported(), { code: 2, stderr: /add --channel or --stream/ });
  t.match(await exported('--channel', 'a b'), { code: 2, stderr: /a pattern must not contain white space/ });
  const { stdout, ...result } = await exported('--channel', 'b', '--channel', 'a');
  t.match(result, { code: 7, stderr: /lumesh: no stored channel matches "b"\n$/ });
  t.equal(linesOf(stdout).length, 1000);
});

const skip = missing('unshare', ...UNSHARE, 'true');
t.test(
  'storage export: reads a read-only file system, and fails if its output is on a full one',
  { skip },
  async (t) => {
    const directory = await largeStore(t);
    const mounted = (script: string) =>
      execute(['unshare', ...UNSHARE, 'sh', '-c', script, ...storage('export', directory, '--channel', 'a')], {
        DATA: directory,
      });
    const { stdout, ...result } = await mounted('mount --bind -o ro "$DATA" "$DATA" && exec "$0" "$@"');
    t.match(result, { code: 0, stderr: /is read-only and cannot be locked/ });
    t.equal(linesOf(stdout).length, 1000);
    t.match(await mounted('exec "$0" "$@" > /dev/full'), { code: 1, stderr: /cannot write to standard output/ });
  },
);

t.test('storage export: fails if only a part of its last line fits on the disk', { skip }, async (t) => {
  const scenario = await Scenario.start(t);
  await scenario.publish('a', 1, { padding: 200_000 });
  await scenario.store.close();
  const exportTo = (size: string) => {
    const script = `mount -t tmpfs -o size=${size} tmpfs "$OUT" && "$0" "$@" > "$OUT/lines" && cat "$OUT/lines"`;
    const command = storage('export', scenario.directory, '--channel', 'a');
    return execute(['unshare', ...UNSHARE, 'sh', '-c', script, ...command], { OUT: temporaryDirectory(t) });
  };
  t.match(await exportTo('64k'), { code: 1, stderr: /^lumesh: cannot write to standard output: ENOSPC/ });
  t.match(linesOf((await exportTo('1m')).stdout), [{ channel: 'a', offset: 1 }]);
});
