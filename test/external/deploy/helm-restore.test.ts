/** Runs the program of the chart's restore mode as its pods do, on the backups of real nodes. */
import { execFile, spawn } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { Running } from '../../cli/running.js';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { claimPorts } from '../../support/ports.js';
import { MAIN, NODE } from '../../support/program.js';
import { until } from '../../support/until.js';

const PROGRAM = readFileSync(new URL('../../../deploy/helm/files/restore.mjs', import.meta.url), 'utf8');
const NAMES = ['node-1', 'node-2', 'node-3'];

t.test('Helm restore: the pods fill their volumes only if all of them can', async (t) => {
  const folder = temporaryDirectory(t);
  writeFileSync(join(folder, 'lumesh'), `#!/bin/sh\nexec '${NODE}' '${MAIN}' "$@"\n`, { mode: 0o755 });
  const backups = join(folder, 'backups');
  const cluster = new DurableCluster(t);
  const [first] = await cluster.add(3);
  await cluster.start();
  await cluster.settled();
  for (const _ of ['older', 'newer']) {
    await cluster.underLoad(6, async () => undefined);
    const api = `http://${first.addresses.api}`;
    await promisify(execFile)(NODE, [MAIN, 'storage', 'backup', backups, '--cluster', '--api', api]);
  }
  await cluster.kill();
  const older = join(backups, readdirSync(backups).filter((name) => name.endsWith('Z'))[0]);

  const volumeOf = (id: string) => cluster.directoryOf({ id });
  const replaceVolume = (id: string) => {
    rmSync(volumeOf(id), { recursive: true, force: true });
    mkdirSync(join(volumeOf(id), 'lost+found'), { recursive: true });
  };
  const isEmpty = (id: string) => String(readdirSync(volumeOf(id))) === 'lost+found';

  async function startPods(t: Test, names: readonly string[], sourceOf = (_name: string) => backups) {
    const ports = await claimPorts(names.length);
    const peers = names.map((name, i) => `${name}=127.0.0.1:${ports[i]}`);
    return names.map((name, i) => {
      const args = ['restore', sourceOf(name), volumeOf(name), name, `${ports[i]}`, ...peers];
      const env = { PATH: `${folder}:${process.env.PATH}` };
      const pod = new Running(spawn(NODE, ['--input-type=module', '--eval', PROGRAM, ...args], { env }), false);
      t.teardown(() => pod.child.kill('SIGKILL') && pod.ended);
      return {
        ended: pod.ended,
        output: () => pod.output,
        prints: (text: RegExp) => until(() => text.test(pod.output), `${name} prints ${text}`),
        readiness: async () => (await fetch(`http://127.0.0.1:${ports[i]}/readyz`)).status,
      };
    });
  }

  await t.test('a replaced disk stays empty while the other volumes have data', async (t) => {
    replaceVolume('node-3');
    const pods = await startPods(t, NAMES);
    await pods[2].prints(/node-1 \(its volume has data\), node-2 \(its volume has data\)/);
    for (const pod of pods.slice(0, 2)) await pod.prints(/The backup is intact, but the volume of node-\d has data/);
    t.strictSame(await Promise.all(pods.map((pod) => pod.readiness())), [503, 503, 503]);
    t.ok(isEmpty('node-3'));
  });

  await t.test('no volume is filled if the pods have different backups', async (t) => {
    NAMES.forEach(replaceVolume);
    const pods = await startPods(t, NAMES, (name) => (name === 'node-3' ? older : backups));
    await pods[0].prints(/: node-3 \(the backup of /);
    await pods[2].prints(/: node-1 \(the backup of .*, node-2 \(the backup of /);
    t.strictSame(NAMES.filter(isEmpty), NAMES);
  });

  await t.test('a pod fails without a backup, or if a node of the backup has no pod', async (t) => {
    const [alone] = await startPods(t, ['node-1']);
    t.strictSame([await alone.ended, isEmpty('node-1')], [1, true]);
    t.match(alone.output(), /the backup has the nodes .*node-3.* but the pods are node-1; set replicas/);
    const [mistaken] = await startPods(t, ['node-1'], () => join(backups, 'missing'));
    t.equal(await mistaken.ended, 1);
    t.match(mistaken.output(), /missing has no lumesh-backup\.json; check restore\.name/);
  });

  for (const volumes of ['empty', 'already restored'])
    await t.test(`the pods become ready on ${volumes} volumes, and an added pod keeps an empty one`, async (t) => {
      replaceVolume('node-4');
      for (const pod of await startPods(t, [...NAMES, 'node-4'])) {
        await pod.prints(/is ready to start/);
        t.equal(await pod.readiness(), 200);
      }
      t.ok(isEmpty('node-4'));
    });

  await cluster.start();
  await cluster.settled();
  await cluster.check(first);
});
