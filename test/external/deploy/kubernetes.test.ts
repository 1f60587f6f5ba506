/** Starts the pods of the Kubernetes manifest under an emulated kubelet. */
import { SignJWT } from 'jose';
import t from 'tap';
import { Client } from '../../node/cluster.js';
import { fillPort } from '../../node/full-port.js';
import { Hosts, noHosts } from '../../processes/hosts.js';
import { until } from '../../support/until.js';
import { manifest, Pod, type PodSpec, SECRET } from './kubelet.js';

const why = noHosts();
if (why !== null) {
  t.comment(`SKIPPED: cannot start the pods of the Kubernetes manifest: ${why}`);
  t.plan(0, `pods are network namespaces: ${why}`);
} else {
  const hosts = new Hosts();
  await hosts.open();
  t.teardown(() => hosts.close());

  t.test(
    'Kubernetes manifest: the pods form a cluster, serve clients and backends, and drain when deleted',
    async (t) => {
      const pods = [
        new Pod(t, hosts, 0),
        // An arbitrary user ID, as on OpenShift, and Service variables enabled.
        new Pod(t, hosts, 1, manifest(), (spec) => {
          spec.securityContext = { runAsUser: 1000700000, runAsGroup: 0, fsGroup: 1000700000 };
          delete spec.enableServiceLinks;
        }),
      ];
      // The headless Service includes pods that are not ready.
      const addresses = pods.map(({ ip }) => ip);
      hosts.names.answers.set('lumesh-nodes.default.svc.cluster.local', addresses);
      const processes = pods.map((pod) => pod.start());
      for (const probe of ['startup', 'readiness', 'liveness'] as const)
        await Promise.all(pods.map((pod) => pod.passes(probe)));

      const [first, second] = addresses;
      const token = await new SignJWT({ sub: 'ann' }).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(SECRET));
      const connect = () => Client.open(`${second}:6790`, `/?token=${token}`);
      const client = await connect();
      t.match(await client.request({ op: 'subscribe', channel: 'user:ann' }), { success: true });
      t.match(await client.request({ op: 'subscribe', channel: 'user:bob' }), { code: 'forbidden' });
      const publish = async (password: string) => {
        const authorization = `Basic ${Buffer.from(`back-end:${password}`).toString('base64')}`;
        const headers = { authorization, 'content-type': 'application/json' };
        const body = '{"c":"user:ann","d":"hello"}';
        return (await fetch(`http://${first}:6789/v1/mesh/publish`, { method: 'POST', headers, body })).text();
      };
      t.match(await publish(SECRET), /"s":1,"f":0/);
      t.equal(await client.text(), 'hello');
      t.match(await publish('guessed'), /"c":102/);

      pods[1].terminate();
      await until(async () => !(await pods[1].probe('readiness')));
      t.ok(await pods[1].probe('liveness'), 'a draining pod passes its liveness probe');
      (await connect()).close();
      const config = manifest().find(({ kind }) => kind === 'ConfigMap')?.data['lumesh.yaml'] ?? '';
      // Shorten the drain by updating the ConfigMap while the pod is draining.
      pods[1].update('config', { 'lumesh.yaml': config.replace(/Seconds: \d+/g, 'Seconds: 0') });
      t.match(await client.closed, { code: 1012 });
      t.equal(await processes[1].ended, 0);
      t.ok(await pods[0].probe('readiness'));
      const lines = processes.flatMap((process) => process.lines());
      t.strictSame(
        lines.filter(({ level }) => (level as number) >= 50),
        [],
        'the logs contain no errors',
      );
    },
  );

  t.test(
    'Kubernetes manifest: the probes fail on a frozen process, also if it is unready or has workers',
    async (t) => {
      const withWorkers = (spec: PodSpec): void => {
        spec.containers[0].args = [...spec.containers[0].args, '--workers', '2'];
      };
      const pods = [new Pod(t, hosts, 0), new Pod(t, hosts, 1), new Pod(t, hosts, 2, manifest(), withWorkers)];
      const [, draining] = pods;
      hosts.names.answers.set(
        'lumesh-nodes.default.svc.cluster.local',
        pods.map(({ ip }) => ip),
      );
      for (const pod of pods) pod.start();
      for (const pod of pods) await pod.passes('readiness');
      const fails = (pod: Pod, probe: 'readiness' | 'liveness') =>
        t.resolves(
          until(async () => !(await pod.probe(probe))),
          `${pod.name} fails its ${probe} probe`,
        );
      draining.terminate();
      await fails(draining, 'readiness');
      for (const pod of pods) t.ok(await pod.probe('liveness'));
      for (const pod of pods) pod.signal('SIGSTOP');
      await Promise.all(pods.flatMap((pod) => [fails(pod, 'liveness'), fails(pod, 'readiness')]));
      pods[0].signal('SIGCONT');
      await pods[0].passes('liveness');
    },
  );

  t.test('Kubernetes manifest: a pod is ready while its ports are full, but not without its network', async (t) => {
    const pod = new Pod(t, hosts, 0, manifest(), ({ containers: [container] }) => {
      const settings = ['servers.0.maxConnections=1', 'api.http.maxConnections=1', 'cluster.seeds='];
      container.args = [...container.args, ...settings.flatMap((setting) => ['--set', setting])];
    });
    pod.start();
    await pod.passes('readiness');
    for (const port of [6789, 6790]) await fillPort(t, `${pod.ip}:${port}`);
    t.ok(await pod.probe('readiness'), 'a full pod is ready');

    pod.setNetwork('down');
    t.notOk(await pod.probe('readiness'), 'a pod without a network is not ready');
    t.ok(await pod.probe('liveness'), 'it is not restarted');
    pod.setNetwork('up');
    await pod.passes('readiness');
  });
}
