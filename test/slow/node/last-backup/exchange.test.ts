/** The nodes with data directories exchange the time of the last backup. */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { recordBackupCommand } from '../../../../src/cli/storage/record-backup.js';
import { FILE, MONDAY, Nodes, TUESDAY, WEDNESDAY } from '../../../node/last-backup/nodes.js';
import { until } from '../../../support/until.js';

const IDS = ['a', 'b', 'c'];
const gauges = (nodes: Nodes) => Promise.all(IDS.map((id) => nodes.gauge(id)));

t.test('Last backup: a gateway records it on all disks, and it outlasts the replacement of each', async (t) => {
  const nodes = await Nodes.start(t, ...IDS);
  await nodes.start('gateway');
  t.strictSame(await nodes.record('gateway', MONDAY), { lastBackupAt: MONDAY, unconfirmed: [] });
  t.equal(await nodes.gauge('gateway'), null);
  for (const id of IDS) {
    await nodes.stop(id);
    rmSync(nodes.directoryOf(id), { recursive: true });
    await nodes.start(id);
    await until(async () => (await nodes.gauge(id)) === MONDAY, `${id} has the time`);
    await nodes.settled();
  }
  await nodes.record('gateway', MONDAY);
  await nodes.stopAll();
  await nodes.start(...IDS);
  t.strictSame(await gauges(nodes), [MONDAY, MONDAY, MONDAY]);
});

t.test('Last backup: a node that was down gets a newer time or a clear, and undoes neither', async (t) => {
  const nodes = await Nodes.start(t, ...IDS);
  await nodes.record('a', MONDAY);
  for (const [change, expected] of [
    [() => nodes.record('a', TUESDAY), TUESDAY],
    [() => nodes.clear('a'), null],
    [() => nodes.record('a', WEDNESDAY), WEDNESDAY],
    [() => nodes.clear('a').then(() => nodes.record('b', MONDAY)), MONDAY],
  ] as const) {
    await nodes.stop('c');
    await change();
    await nodes.start('c');
    await until(async () => (await nodes.gauge('c')) === expected, `c has ${expected}`);
    t.strictSame(await gauges(nodes), [expected, expected, expected]);
    await nodes.settled();
  }
});

t.test('Last backup: a node that cannot save the change is reported', async (t) => {
  const nodes = await Nodes.start(t, ...IDS);
  mkdirSync(join(nodes.directoryOf('b'), `${FILE}.new`));
  t.strictSame(await nodes.record('a', MONDAY), { lastBackupAt: MONDAY, unconfirmed: ['b'] });
  const warnings: string[] = [];
  const warn = (text: string) => void warnings.push(text);
  await recordBackupCommand({ api: nodes.apiOf('a'), clear: true }, undefined, () => undefined, warn);
  t.match(warnings, [/^warning: the change is not saved on b;/]);
});

t.test('Last backup: a disk of another cluster neither gets nor changes the time', async (t) => {
  const [nodes, other] = [await Nodes.start(t, 'a'), await Nodes.start(t, 'b')];
  await nodes.record('a', MONDAY);
  await other.record('b', WEDNESDAY);
  await other.stopAll();
  nodes.directoryOf = (id) => other.directoryOf(id);
  await nodes.start('b');
  t.strictSame(await nodes.record('a', TUESDAY), { lastBackupAt: TUESDAY, unconfirmed: ['b'] });
  t.strictSame([await nodes.gauge('a'), await nodes.gauge('b')], [TUESDAY, WEDNESDAY]);
});
