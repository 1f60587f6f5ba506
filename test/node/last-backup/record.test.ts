/** Records backups on a single node, through the API and the command. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { status } from '../../../src/cli/storage/commands.js';
import { recordBackup, recordBackupCommand } from '../../../src/cli/storage/record-backup.js';
import { LocalRecord } from '../../../src/node/last-backup/local-record.js';
import { writeBackupRecord } from '../../../src/storage/files/backup-record-file.js';
import { MANIFEST, type Manifest, writeManifest } from '../../../src/storage/offline/cluster-backup/manifest.js';
import { temporaryDirectory } from '../../support/directories.js';
import { FILE, MONDAY, Nodes, TUESDAY } from './nodes.js';

const inSeconds = (seconds: number): string => new Date(Date.now() + seconds * 1000).toISOString();

const manifestOf = (time: string, clusterId: string): Manifest => ({
  ...{ time, release: '0.16.0', clusterName: 'lumesh', clusterId, term: 1 },
  ...{ stores: [], nodes: [], files: [] },
});

async function restart(nodes: Nodes): Promise<void> {
  await nodes.stopAll();
  await nodes.start('a');
}

t.test('Last backup: the gauge is absent at first, and then has the newest time, also after a restart', async (t) => {
  const nodes = await Nodes.start(t, 'a');
  t.equal(await nodes.gauge('a'), null);
  t.strictSame(await nodes.record('a', TUESDAY), { lastBackupAt: TUESDAY, unconfirmed: [] });
  t.strictSame(await nodes.record('a', MONDAY), { lastBackupAt: TUESDAY, unconfirmed: [] });
  await restart(nodes);
  t.equal(await nodes.gauge('a'), TUESDAY);

  t.strictSame(await nodes.clear('a'), { unconfirmed: [] });
  t.equal(await nodes.gauge('a'), null);
  await restart(nodes);
  t.equal(await nodes.gauge('a'), null);
  await nodes.record('a', MONDAY);
  t.equal(await nodes.gauge('a'), MONDAY, 'any backup can be recorded after a clear');
});

t.test('Last backup: refuses another cluster, a time in the future and an invalid time', async (t) => {
  const nodes = await Nodes.start(t, 'a');
  const refusal = (message: RegExp | string) => ({ error: { code: 'invalid_argument', message } });
  t.match(await nodes.record('a', MONDAY, 'other'), refusal(`"other", but this is the cluster "${nodes.clusterId}"`));
  t.match(await nodes.record('a', inSeconds(3600)), refusal(/is ahead of this node's clock/));
  for (const time of ['2024-02-30T02:00:00Z', '2024-03-04T02:00:00', 'yesterday'])
    t.match(await nodes.record('a', time), refusal(/^time: expected a UTC time/), time);
  t.equal(await nodes.gauge('a'), null);
  const time = inSeconds(30);
  t.match(await nodes.record('a', time), { lastBackupAt: time }, 'clocks may differ slightly');
});

t.test('Last backup: replaces a record that was written while the clock was ahead', async (t) => {
  const nodes = await Nodes.start(t, 'a');
  const future = Date.parse(inSeconds(86_400));
  await writeBackupRecord(nodes.directoryOf('a'), { generation: future, time: future });
  await restart(nodes);
  await nodes.record('a', MONDAY);
  t.equal(await nodes.gauge('a'), MONDAY);
});

t.test('Last backup: a damaged file is logged and does not prevent a start', async (t) => {
  const nodes = await Nodes.start(t, 'a');
  await nodes.record('a', MONDAY);
  const path = join(nodes.directoryOf('a'), FILE);
  for (const text of [readFileSync(path, 'utf8').replace('"time":1', '"time":2'), '']) {
    writeFileSync(path, text);
    await restart(nodes);
    t.equal(await nodes.gauge('a'), null);
  }
  t.equal(nodes.lines.filter(({ message }) => message.startsWith('cannot read the time of the last backup')).length, 2);
});

t.test('Last backup: a call fails if no node can save the time, and its retry saves it', async (t) => {
  const nodes = await Nodes.start(t, 'a');
  const obstacle = join(nodes.directoryOf('a'), `${FILE}.new`);
  mkdirSync(obstacle);
  for (let i = 0; i < 2; i++)
    t.match(await nodes.record('a', MONDAY), { error: { code: 'not_ready', message: /^no node has saved/ } });
  t.equal(nodes.lines.filter(({ message }) => message.startsWith('cannot save the time of the last backup')).length, 1);
  rmSync(obstacle, { recursive: true });
  t.strictSame(await nodes.record('a', MONDAY), { lastBackupAt: MONDAY, unconfirmed: [] });
  await restart(nodes);
  t.equal(await nodes.gauge('a'), MONDAY);
});

t.test('Last backup: a node that has stopped no longer writes to its directory', async (t) => {
  const merges = t.capture(LocalRecord.prototype, 'merge', LocalRecord.prototype.merge);
  const nodes = await Nodes.start(t, 'a');
  await nodes.record('a', MONDAY);
  const local = merges.calls[0].receiver;
  await nodes.stopAll();
  t.equal(await local.merge({ ...local.current, time: Date.parse(TUESDAY) }), false);
});

t.test('Last backup: a cluster without data directories refuses both calls', async (t) => {
  const nodes = await Nodes.start(t, 'a');
  await nodes.stopAll();
  await nodes.start('gateway');
  for (const response of [await nodes.record('gateway', MONDAY), await nodes.clear('gateway')])
    t.match(response, { error: { code: 'not_ready', message: /no such node responded/ } });
});

/** Returns a directory with a backup for each time. */
async function backupsOf(t: Test, clusterId: string, ...times: string[]): Promise<{ root: string; paths: string[] }> {
  const root = temporaryDirectory(t);
  const paths = times.map((time) => join(root, time.replace(/[-:]/g, '')));
  for (const [i, path] of paths.entries()) {
    mkdirSync(path);
    await writeManifest(path, manifestOf(times[i], clusterId));
  }
  return { root, paths };
}

async function command(options: object, directory?: string): Promise<string> {
  const lines: string[] = [];
  const print = (text: string) => void lines.push(text);
  await recordBackupCommand(options, directory, print, print);
  return lines.join('\n');
}

t.test('storage record-backup: records the newest backup of a directory, which storage status shows', async (t) => {
  const nodes = await Nodes.start(t, 'a');
  const api = nodes.apiOf('a');
  const statusText = () => new Promise((resolve) => status({ api }, resolve));
  const { root, paths } = await backupsOf(t, nodes.clusterId, MONDAY, TUESDAY);
  t.equal(await command({ api }, root), `Recorded the backup of ${TUESDAY}.`);
  t.match(await command({ api }, paths[0]), `is older than the recorded one of ${TUESDAY}, so nothing was changed`);
  t.strictSame(JSON.parse(await command({ api, json: true }, root)), { lastBackupAt: TUESDAY, unconfirmed: [] });
  t.match(await statusText(), `\nThe last recorded backup was taken at ${TUESDAY}.`);
  t.match(await command({ api, clear: true }), /^Cleared/);
  t.notMatch(await statusText(), 'backup');
  await recordBackup({ api }, manifestOf(MONDAY, nodes.clusterId));
  t.equal(await nodes.gauge('a'), MONDAY);
});

t.test('storage record-backup: refuses wrong arguments, and a foreign or incomplete backup', async (t) => {
  const nodes = await Nodes.start(t, 'a');
  const api = nodes.apiOf('a');
  const { root, paths } = await backupsOf(t, 'other', MONDAY, TUESDAY);
  await t.rejects(command({ api }), { code: 2, message: /either the directory of a backup or --clear/ });
  await t.rejects(command({ api, clear: true }, root), { code: 2, message: /either the directory/ });
  await t.rejects(command({ api }, join(root, 'missing')), { code: 2, message: /contains no complete cluster backup/ });
  await t.rejects(command({ api }, join(paths[0], MANIFEST)), { code: 2, message: /^cannot read .*ENOTDIR/ });
  await t.rejects(command({ api }, root), { code: 1, message: /taken from the cluster "other"/ });
  rmSync(join(paths[1], MANIFEST));
  await t.rejects(command({ api }, root), { code: 1, message: /was not copied completely/ });
  t.equal(await nodes.gauge('a'), null);
});
