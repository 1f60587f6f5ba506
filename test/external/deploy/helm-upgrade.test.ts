/** The fields that the Helm chart leaves to an autoscaler or an operator. A small API server answers the chart's lookups. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { parseAllDocuments } from 'yaml';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';
import { ACCESS } from './helm-values.js';

const chart = fileURLToPath(new URL('../../../deploy/helm/', import.meta.url));
const skip = missing('helm', 'version');
const SECRETS = 'secrets.cluster=a,secrets.api=b,secrets.clientToken=c,secrets.backup=d';
const DEPLOYMENT = '/apis/apps/v1/namespaces/default/deployments/a-gateway';
const KINDS = {
  v1: ['ConfigMap', 'Secret', 'Service'],
  'apps/v1': ['Deployment', 'StatefulSet'],
  'batch/v1': ['CronJob'],
  'policy/v1': ['PodDisruptionBudget'],
};

/** Returns the responses with which a Kubernetes API server describes itself, by their paths. */
function discovery(): Map<string, object> {
  const responses = new Map<string, object>();
  const groups: object[] = [];
  for (const [groupVersion, kinds] of Object.entries(KINDS)) {
    const resources = kinds.map((kind) => ({ kind, name: `${kind.toLowerCase()}s`, namespaced: true, verbs: ['get'] }));
    const isCore = groupVersion === 'v1';
    responses.set(`/${isCore ? 'api' : 'apis'}/${groupVersion}`, { groupVersion, resources });
    if (!isCore) groups.push({ name: groupVersion.split('/')[0], versions: [{ groupVersion, version: 'v1' }] });
  }
  return responses
    .set('/version', { major: '1', minor: '34', gitVersion: 'v1.34.0' })
    .set('/api', { versions: ['v1'] })
    .set('/apis', { groups });
}

/** Renders an upgrade against a cluster that has this gateway Deployment, or none, and returns the object of one kind. */
async function render(t: Test, kind: string, values: string, installed?: object) {
  const responses = discovery();
  if (installed !== undefined) responses.set(DEPLOYMENT, installed);
  const server = createServer(({ url = '' }, response) => {
    const body = responses.get(url.split('?')[0]);
    response.writeHead(body === undefined ? 404 : 200, { 'content-type': 'application/json' });
    response.end(JSON.stringify(body ?? { apiVersion: 'v1', kind: 'Status', reason: 'NotFound', code: 404 }));
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close());
  await once(server, 'listening');
  const home = temporaryDirectory(t);
  const env = {
    PATH: process.env.PATH,
    HOME: home,
    KUBECONFIG: join(home, 'none'),
    HELM_KUBEAPISERVER: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  };
  const options = ['--dry-run=server', '--is-upgrade', '--disable-openapi-validation', '--set', `${SECRETS},${values}`];
  const { stdout } = await promisify(execFile)('helm', ['template', 'a', chart, ...ACCESS, ...options], { env });
  return parseAllDocuments(stdout)
    .map((document) => document.toJS())
    .find((object) => object?.kind === kind);
}

t.test('Helm upgrade: sets the number of autoscaled gateways only if it has done so before', { skip }, async (t) => {
  const upgrade = (autoscaled: boolean, installed?: object) =>
    render(t, 'Deployment', `gateways.enabled=true,gateways.autoscaled=${autoscaled}`, installed);
  const scaled = (deployment: { spec: object }, replicas: number) => ({
    ...deployment,
    spec: { ...deployment.spec, replicas },
  });

  const created = await upgrade(true);
  t.equal(created.spec.replicas, undefined);
  const upgraded = await upgrade(true, scaled(created, 4));
  t.equal(upgraded.spec.replicas, undefined, 'the autoscaler may change the number before Helm applies it');
  t.strictSame(upgraded, created, 'the next upgrade omits it too');

  const fixed = await upgrade(false, scaled(created, 4));
  t.equal(fixed.spec.replicas, 2);
  t.strictSame(fixed.metadata, { name: 'a-gateway', labels: { app: 'a-gateway' } }, 'as in every earlier chart');
  const repeated = await upgrade(true, scaled(fixed, 4));
  t.equal(repeated.spec.replicas, 4, 'removing the field would leave one pod');
  t.equal((await upgrade(true, scaled(repeated, 12))).spec.replicas, 12);
});

t.test('Helm upgrade: resumes a suspended backup only if the values say so', { skip }, async (t) => {
  const backup = 'persistence.enabled=true,backup.enabled=true,backup.upload.image=restic';
  t.equal((await render(t, 'CronJob', backup)).spec.suspend, undefined);
  for (const suspend of [true, false])
    t.equal((await render(t, 'CronJob', `${backup},backup.suspend=${suspend}`)).spec.suspend, suspend);
});
