/** `lumesh erase` on a node that limits its API calls. offboarding.test.ts follows the guide on a cluster. */
import t from 'tap';
import { erase } from '../../../src/cli/remote/erase.js';
import { post, startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';

const storage = { directory: t.testdir(), bootstrap: 1 };
const rules = [{ channels: ['*:map'], map: {} }, { channels: ['*:memory*'] }, { channels: ['*:disk*'], durable: true }];
const start = (history: object[]) => startNode('node-1', { storage, history, api: { requestsPerSecond: 40 } });
let node = await start([...rules, { channels: ['*:former'], durable: true }]);
t.teardown(() => node.close());

async function call(method: string, params: object) {
  let result = null;
  await until(async () => {
    result = JSON.parse(await post(node, `/v2/${method}`, params));
    return [result, ...(result.results ?? [])].every(({ error }) => error === undefined);
  });
  return result;
}
const publishTo = (channels: string[]) =>
  call('batch', { publishes: channels.map((channel) => ({ channel, data: 1 })) });

async function run(prefixes: string[], options: object) {
  const lines: string[] = [];
  const print = (text: string) => lines.push(text);
  const error = await erase({ api: node.addresses.api, ...options }, prefixes, print, () => {}).catch((error) => error);
  return { output: lines.join('\n'), error };
}
const retained = async (prefix: string) =>
  JSON.parse((await run([prefix], { dryRun: true, json: true })).output).channels.map(({ channel }) => channel);

await publishTo(['old:former', 'old:disk']);
await node.close();
node = await start(rules);

t.test('erase: refuses a prefix that could reach other tenants', async (t) => {
  const problems = { org1: /end in a separator/, 'org1:*': /without \*/, ':': /letter or a digit/, '': /letter/ };
  for (const [prefix, message] of Object.entries({ ...problems, 'a b:': /white space/ }))
    t.match((await run(['fine:', prefix], { yes: true })).error, { code: 2, message });
});

t.test('erase: gets through the rate limit, keeps other prefixes, and can be repeated', async (t) => {
  await publishTo([...Array.from({ length: 70 }, (_, i) => `org1:${i % 2 ? 'disk' : 'memory'}${i}`), 'org10:disk']);
  await call('map.set', { channel: 'org1:map', key: 'k', data: 1 });
  const planned = await run(['org1:', 'org1:', 'org1:disk-'], { dryRun: true });
  t.match(planned, { error: undefined, output: /and 51 more.*"org1:": 70 channels with 70 messages .* 1 map/s });
  t.match(await run(['org1:'], { yes: true }), { error: undefined, output: /^Erased\. No node retains anything/m });
  t.match(await run(['org1:'], { yes: true }), { error: undefined, output: /^No node retains anything/ });
  t.strictSame((await call('map.get', { channel: 'org1:map' })).entries, []);
  t.strictSame(await retained('org10:'), ['org10:disk']);
});

t.test('erase: fails for data whose history rule is gone, and deletes the rest', async (t) => {
  t.match(await run(['old:'], { yes: true }), {
    output: /This data remains:\n.*\nold:former /,
    error: { code: 1, message: /restore the history rule/ },
  });
  t.strictSame(await retained('old:'), ['old:former']);
});
