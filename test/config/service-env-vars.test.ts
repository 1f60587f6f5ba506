/** Tests that variables injected by Kubernetes and Docker are not read as settings. */
import t from 'tap';
import { ConfigError } from '../../src/config/errors.js';
import { loadConfig } from '../../src/config/load.js';
import { serviceVariables } from '../external/deploy/service-variables.js';

t.test('loadConfig: ignores Kubernetes Service variables, even if a setting has the same name', async (t) => {
  const env: Record<string, string> = {
    ...serviceVariables('lumesh', '10.96.7.1', [
      { name: 'clients', port: 6790 },
      { name: 'api', port: 6789 },
      { name: 'grpc', port: 6787 },
    ]),
    ...serviceVariables('lumesh-nodes', '10.96.7.2', [{ name: 'peers', port: 6788 }]),
    ...serviceVariables('lumesh-cluster', 'fd00::12', [{ port: 1 }]),
    ...serviceVariables('lumesh-api', '10.96.7.3', [{ name: 'web-socket', port: 80, protocol: 'UDP' }]),
    LUMESH_API_GRPCPORT: '7000',
  };
  t.equal(env.LUMESH_CLUSTER_PORT, 'tcp://[fd00::12]:1');
  const { config } = loadConfig({ env });
  t.equal(config.cluster.port, 6788);
  t.equal(config.api.port, 6789);
  t.equal(config.api.grpcPort, 7000, 'real settings still apply');
});

t.test('loadConfig: ignores Docker link variables', async (t) => {
  const env = {
    LUMESH_NAME: '/web/lumesh',
    LUMESH_PORT: 'tcp://172.17.0.5:6787',
    LUMESH_PORT_6787_TCP: 'tcp://172.17.0.5:6787',
    LUMESH_PORT_6787_TCP_ADDR: '172.17.0.5',
    LUMESH_PORT_6787_TCP_PORT: '6787',
    LUMESH_PORT_6787_TCP_PROTO: 'tcp',
    LUMESH_PORT_6787_TCP_START: 'tcp://172.17.0.5:6787',
    LUMESH_PORT_6787_TCP_END: 'tcp://172.17.0.5:6790',
    LUMESH_PORT_6787_TCP_PORT_START: '6787',
    LUMESH_PORT_6787_TCP_PORT_END: '6790',
    LUMESH_ENV_NODE_VERSION: '22.1.0',
    LUMESH_ENV_LUMESH_CLUSTER_SECRET: 'x',
  };
  t.equal(loadConfig({ env }).config.cluster.secret, '');
  t.strictSame(loadConfig({ env }).warnings, []);
});

t.test('loadConfig: warns about variables that resemble neither a setting nor a Service variable', async (t) => {
  const env = { LUMESH_SERVICE_HOST: 'a b', LUMESH_SERVICE_PORT: 'many', LUMESH_ENV_X: 'y' };
  t.equal(loadConfig({ env }).warnings.length, 3);
});

t.test('loadConfig: rejects misspelled or invalid variables that only resemble Service variables', async (t) => {
  for (const [name, value] of [
    ['LUMESH_CLUSTER_PROT', '6788'],
    ['LUMESH_PORT', '6788'],
    ['LUMESH_PORT', 'http://10.0.0.1:80'],
    ['LUMESH_NAME', 'node-1'],
    ['LUMESH_CLUSTER_PORT', 'tcp://10.0.0.1'],
    ['LUMESH_SERVERS_0_PORT', 'seven'],
  ] as const) {
    t.throws(() => loadConfig({ env: { [name]: value } }), ConfigError, `${name}=${value}`);
  }
});
