import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { warnOfPublicAddress } from '../../../src/node/checks/public-address.js';
import { createResolver } from '../../../src/peer-transport/resolver.js';

const PUBLIC = '203.0.113.7:6788';
const resolver = createResolver(
  async (name) => (name === 'nodes.internal' ? ['192.168.0.2'] : []),
  () => true,
);

/** Returns the seed that each warning names. */
async function warnings(address: string, settings: object = {}): Promise<string[]> {
  const seeds: string[] = [];
  const cluster = { advertise: '', bind: '0.0.0.0', seeds: ['10.0.0.1:6788', '10.0.0.2:6788'], ...settings };
  warnOfPublicAddress(cluster, address, { warn: (_, fields) => seeds.push(String(fields?.seed)) }, resolver);
  await setImmediate();
  return seeds;
}

t.test('warnOfPublicAddress: warns once if the detected address is public and a seed is private', async (t) => {
  t.strictSame(await warnings(PUBLIC), ['10.0.0.1:6788']);
  for (const seed of ['nodes.internal:6788', '172.31.0.1:6788', '100.64.0.1:6788', '[fd00::1]:6788'])
    t.strictSame(await warnings('[2001:db8::7]:6788', { bind: '::', seeds: ['unknown:6788', seed] }), [seed]);
});

t.test('warnOfPublicAddress: accepts a private or configured address, and public seeds', async (t) => {
  for (const address of ['10.0.0.3:6788', '[fd00::3]:6788', '127.0.0.1:6788'])
    t.strictSame(await warnings(address), []);
  for (const settings of [{ advertise: PUBLIC }, { bind: '203.0.113.7' }, { seeds: ['203.0.113.8:6788'] }])
    t.strictSame(await warnings(PUBLIC, settings), []);
});
