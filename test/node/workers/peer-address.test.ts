/** Checks the addresses and ports of the workers after the first. */
import t from 'tap';
import { checkWorkerPorts, flagsOf, keepAdvertise } from '../../../src/cli/supervisor/flags.js';
import type { WorkerSlot } from '../../../src/cli/supervisor/worker-slot.js';
import { loadConfig } from '../../../src/config/load.js';
import { workerAdvertise } from '../../../src/node/workers/peer-address.js';
import { createResolver } from '../../../src/peer-transport/resolver.js';

const names = createResolver(
  async (name) => (name === 'local.test' ? ['127.0.1.1'] : ['203.0.113.7']),
  () => true,
);

async function advertise(address: string, settings = {}): Promise<string[]> {
  const warnings: string[] = [];
  const cluster = { advertise: address, bind: '0.0.0.0', ...settings };
  return [await workerAdvertise(cluster, 7000, names, { warn: (text) => void warnings.push(text) }), ...warnings];
}

t.test('Worker address: keeps the advertised host if it is local or the port is fixed', async (t) => {
  t.strictSame(await advertise(''), ['']);
  t.strictSame(await advertise('127.0.0.2:6788'), ['127.0.0.2:7000']);
  t.strictSame(await advertise('[0::1]:6788', { bind: '::' }), ['[::1]:7000']);
  t.strictSame(await advertise('local.test:6788'), ['local.test:7000']);
  t.strictSame(await advertise('nat.test:6788', { workerPort: 7000 }), ['nat.test:7000']);
});

t.test('Worker address: warns if the advertised host cannot lead to a random port', async (t) => {
  t.match(await advertise('nat.test:6788'), [/^$/, /does not listen on nat.test .*set cluster.workerPort/]);
  t.match(await advertise('127.0.0.2:6788', { bind: '127.0.0.1' }), [/^$/, /advertises 127.0.0.1:7000/]);
});

t.test('Worker address: after a rollback, an older worker does not advertise the port of the first', async (t) => {
  const peers = '127.0.0.2:6788';
  const load = (flags: readonly string[]) => loadConfig({ flags: [`cluster.advertise=${peers}`, ...flags] }).config;
  const slots = [{ index: 1, state: 'ready', addresses: { id: 'a', peers } }, { index: 2 }] as WorkerSlot[];
  const flags = flagsOf(slots[1], slots, load([]), 6789);
  t.equal(load(flags).cluster.advertise, '', 'an older worker applies all flags');
  t.equal(load(keepAdvertise(flags, 2)).cluster.advertise, peers);
  t.equal(
    load(keepAdvertise(['cluster.advertise=', ...flags], 2)).cluster.advertise,
    '',
    "the user's own flag applies",
  );
});

t.test('Worker ports: a range that overlaps another port or exceeds 65535 is refused', async (t) => {
  const check = (workerPort: number, workers: number) => () =>
    checkWorkerPorts(loadConfig({ settings: { cluster: { workerPort } } }).config, workers);
  t.doesNotThrow(check(6784, 3));
  t.throws(check(6784, 4), /ports 6784 to 6786, but another setting uses 6786/);
  t.doesNotThrow(check(65_535, 2));
  t.throws(check(65_535, 3), /the highest port is 65535/);
});
