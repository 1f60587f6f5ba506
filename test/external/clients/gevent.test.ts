/** With `--preload`, gunicorn creates the Python client before gevent replaces the classes of the ssl module. */
import { spawn } from 'node:child_process';
import { resolve } from 'node:path';
import t from 'tap';
import { status, trySignal } from '../../cli/running.js';
import { PYTHON_ENV } from '../../clients/driver.js';
import { startProxy } from '../../clients/http-proxy.js';
import { startNode } from '../../node/cluster.js';
import { missing } from '../../support/missing.js';
import { claimPort } from '../../support/ports.js';
import { until } from '../../support/until.js';

const applicationFor = (url: string): string => `
from lumesh_client import Lumesh

lumesh = Lumesh("${url}")
lumesh.publish("news", "starting")

def application(environment, respond):
    lumesh.publish("news", "visit")
    respond("204 No Content", [])
    return []
`;

const skip = missing('python3', '-c', 'import gevent, gunicorn');

t.test('lumesh-client for Python: uses HTTPS in a preloaded gevent worker', { skip }, async (t) => {
  const node = await startNode('node-1');
  t.teardown(() => node.close());
  const proxy = await startProxy(t, `http://${node.addresses.api}`, 'first');
  const address = `127.0.0.1:${await claimPort()}`;
  const args = `-m gunicorn -k gevent --preload --timeout 0 --no-control-socket --bind ${address} shop`.split(' ');
  const env = { ...PYTHON_ENV, SSL_CERT_FILE: resolve('test/api/fixtures/first.cert.pem') };
  const cwd = t.testdir({ 'shop.py': applicationFor(proxy.url) });
  const gunicorn = spawn('python3', args, { cwd, env, detached: true, stdio: 'ignore' });
  t.teardown(() => trySignal(-gunicorn.pid!, 'SIGKILL'));
  await until(async () => (await status(address, '/')) !== 0, 'gunicorn listens');
  t.equal(await status(address, '/'), 204);
});
