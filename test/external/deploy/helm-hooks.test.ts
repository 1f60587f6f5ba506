/** Checks the chart's hooks without a cluster. test/containers/helm.check.ts runs them on one. */
import { execFileSync, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parseAllDocuments } from 'yaml';
import { missing } from '../../support/missing.js';
import { MAIN, NODE } from '../../support/program.js';
import { ACCESS } from './helm-values.js';

const skip = missing('helm', 'version');

/** Returns the rendered objects of each kind. */
function render(values: object, ...flags: string[]) {
  const input = JSON.stringify({ secrets: { cluster: 'a', api: 'b', clientToken: 'c' }, ...values });
  const text = execFileSync('helm', ['template', 'x', 'deploy/helm', '--values', '-', ...ACCESS, ...flags], { input });
  const objects = parseAllDocuments(String(text)).map((document) => document.toJS());
  return (kind: string) => objects.filter((object) => object.kind === kind);
}
const checkPod = (values: object, ...flags: string[]) => render(values, ...flags)('Job')[0].spec.template.spec;

const EXTERNAL = {
  allowAnonymousClients: true,
  secrets: { existing: 'mine' },
  env: [{ name: 'PASSWORD', valueFrom: { secretKeyRef: { name: 'keys', key: 'password' } } }],
  volumes: [{ name: 'keys', projected: { sources: [{ secret: { name: 'keys' } }] } }],
  volumeMounts: [{ name: 'keys', mountPath: '/keys' }],
};

t.test('Helm hooks: the check reads copies of the new files, for nodes and gateways', { skip }, async (t) => {
  const all = render({ scripts: { 'a.lua': 'x' }, gateways: { enabled: true }, persistence: { enabled: true } });
  const named = (kind: string, name: string) => all(kind).find(({ metadata }) => metadata.name === name);
  for (const [i, original] of ['x-gateway', 'x'].entries()) {
    const [{ configMap: config }, { secret }, { configMap: scripts }] = all('Job')[i].spec.template.spec.volumes;
    const copies = [
      named('ConfigMap', config.name),
      named('Secret', secret.secretName),
      named('ConfigMap', scripts.name),
    ];
    for (const { metadata } of copies) t.equal(metadata.annotations['helm.sh/hook'], 'pre-upgrade');
    t.equal(copies[0].data[config.items[0].key], named('ConfigMap', original).data['lumesh.yaml'].trim());
    t.strictSame(copies[1].stringData, named('Secret', 'x').stringData);
    t.strictSame(copies[2].data, { 'a.lua': 'x' });
  }
  t.strictSame(render({ configCheck: { enabled: false } })('Job'), []);
  t.equal(render({ configCheck: null, hookPods: null, podLabels: null })('Job').length, 1, 'with older values');
});

t.test('Helm hooks: the pods can run beside the nodes, and get no sidecar', { skip }, async (t) => {
  const all = render({
    podLabels: { team: 'chat', 'sidecar.istio.io/inject': 'true' },
    hookPods: { annotations: { inject: 'no' }, resources: { limits: { cpu: 1 } } },
    pod: { serviceAccountName: 'push', initContainers: [{ name: 'downgrade' }], affinity: { podAntiAffinity: {} } },
    volumes: [{ name: 'shared', persistentVolumeClaim: { claimName: 'shared' } }],
  });
  for (const { metadata, spec } of [all('Job')[0].spec.template, all('Pod')[0]]) {
    t.match(metadata.labels, { app: /^x-(test|config-check)$/, team: 'chat', 'sidecar.istio.io/inject': 'false' });
    t.equal(metadata.annotations.inject, 'no');
    t.equal(spec.serviceAccountName, 'push');
    t.notMatch(JSON.stringify(spec), /initContainers|podAntiAffinity|persistentVolumeClaim|Probe/);
    const resources = { requests: { cpu: '50m', memory: '128Mi' }, limits: { cpu: 1, memory: '1Gi' } };
    t.strictSame(spec.containers[0].resources, resources);
  }
  t.equal(all('StatefulSet')[0].spec.template.metadata.labels['sidecar.istio.io/inject'], 'true');
});

t.test('Helm hooks: the check requires existing Secrets only if nothing can still create them', { skip }, async (t) => {
  const optional = (pod: object) => JSON.stringify(pod).split('"optional":true').length - 1;
  t.equal(optional(checkPod(EXTERNAL)), 3);
  const strict = checkPod(EXTERNAL, '--is-upgrade');
  t.equal(optional(strict), 0);
  t.equal(strict.containers[0].command, undefined, 'no error is tolerated');
});

t.test('Helm hooks: the check tolerates only errors that a missing input can explain', { skip }, async (t) => {
  const optional = 'require("access").enforce { login = "optional" }\nfunction on_message() end\n';
  const folder = t.testdir({ scripts: { 'guests.lua': optional, 'broken.lua': `${optional}error("a mistake")` } });
  const scripts = join(folder, 'scripts');
  writeFileSync(join(folder, 'lumesh'), `#!/bin/sh\nexec '${NODE}' '${MAIN}' "$@"\n`, { mode: 0o755 });
  const statusOf = (values: object, settings: object) => {
    const { command } = checkPod(values).containers[0];
    const [shell, ...args] = command.map((word: string) => word.replaceAll('/scripts', scripts));
    writeFileSync(join(folder, 'lumesh.yaml'), JSON.stringify(settings));
    const env = { PATH: `${folder}:${process.env.PATH}` };
    return spawnSync(shell, [...args, 'config', 'check', join(folder, 'lumesh.yaml')], { env }).status;
  };
  const cluster = { secretFile: '/keys/cluster' };
  t.equal(statusOf(EXTERNAL, {}), 0);
  t.equal(statusOf(EXTERNAL, { cluster }), 0);
  t.equal(statusOf(EXTERNAL, { access: { users: [{ username: 'a', password: `\${PASSWORD}` }] } }), 0);
  t.equal(statusOf(EXTERNAL, { cluster, drainSecond: 1 }), 2);
  t.equal(statusOf(EXTERNAL, { cluster: { secretFile: '/elsewhere/cluster' } }), 2);
  const envFrom = [{ secretRef: { name: 'keys' } }];
  t.equal(statusOf({ envFrom }, { cluster: { previousSecret: 'old' } }), 0);
  t.equal(statusOf({ envFrom }, { clients: { token: { issuer: 'shop' } } }), 0);
  t.equal(statusOf({ envFrom }, { drainSeconds: -1 }), 2);
  const running = (name: string) => ({ servers: [{ port: 1, entry: join(scripts, name) }] });
  t.equal(statusOf({ envFrom }, running('guests.lua')), 0, 'the token key may arrive in the same sync');
  t.equal(statusOf(EXTERNAL, running('guests.lua')), 2, 'no missing input can supply a token key');
  t.equal(statusOf({ envFrom }, running('broken.lua')), 2, 'a token key would not make the script load');
  const { servers } = running('missing.lua');
  t.equal(statusOf({ envFrom }, { servers }), 2);
  t.equal(statusOf({ ...EXTERNAL, volumeMounts: [{ name: 'keys', mountPath: '/scripts' }] }, { servers }), 0);
});

t.test('Helm hooks: the check accepts a projected volume without sources', { skip }, async (t) => {
  const volume = { name: 'keys', projected: { sources: null } };
  t.strictSame(checkPod({ volumes: [volume] }).volumes.at(-1), volume);
});

t.test("Helm hooks: a failed check reports its reason without Helm's log policy", { skip }, async (t) => {
  const [{ metadata, spec }] = render({})('Job');
  t.equal(metadata.annotations['helm.sh/hook-output-log-policy'], undefined);
  t.equal(spec.template.spec.containers[0].terminationMessagePolicy, 'FallbackToLogsOnError');
});
