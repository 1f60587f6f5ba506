/** Sends random command sequences to redis-server and to a two-node cluster, and compares the replies byte for byte. */
import { deepStrictEqual } from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import t from 'tap';
import { Raw, words } from '../../../adapters/redis/raw.js';
import { startMesh } from '../../../node/cluster.js';
import { missing } from '../../../support/missing.js';
import { claimPort } from '../../../support/ports.js';
import fc from '../../../support/property.js';

async function startRedis(port: number): Promise<ChildProcess> {
  const settings = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--dir', tmpdir()];
  const server = spawn('redis-server', settings);
  let output = '';
  while (!output.includes('Ready to accept connections')) output += (await once(server.stdout, 'data'))[0];
  server.stdout.resume();
  return server;
}

/** Name fragments that are special in Redis globs or in channel escaping. */
const MEANINGS = ['a', 'b', '\xff', ' ', '\0', '%', '%20', '%-', '*', '?', '[ab]', '[^a]', '\\', '\\*', ']'];
const name = fc.array(fc.constantFrom(...MEANINGS), { maxLength: 3 }).map((pieces) => pieces.join(''));
const names = fc.array(name, { minLength: 1, maxLength: 3 });
const verb = fc.constantFrom('SUBSCRIBE', 'PSUBSCRIBE', 'UNSUBSCRIBE', 'PUNSUBSCRIBE');
const listening = fc.oneof(
  { weight: 5, arbitrary: fc.tuple(verb, names).map(([verb, all]) => [verb, ...all]) },
  fc.constantFrom(['HELLO', '3'], ['RESET'], ['PING'], ['SUBSCRIBE']),
);
const queryCommands = fc.oneof(
  { weight: 5, arbitrary: name.map((channel) => ['PUBLISH', channel, '\0\xff']) },
  names.map((all) => ['PUBSUB', 'NUMSUB', ...all]),
  fc.constant(['PUBSUB', 'NUMPAT']),
);
/** The first two clients subscribe. The third publishes and queries. */
const step = fc.oneof(fc.tuple(fc.constantFrom(0, 1), listening), fc.tuple(fc.constant(2), queryCommands));

/** Runs the steps and returns what each client received after each one. */
async function runSteps(
  clients: readonly Raw[],
  steps: readonly (readonly [number, readonly string[]])[],
): Promise<string[][]> {
  const received: string[][] = [];
  for (const [speaker, request] of steps) {
    const first = await clients[speaker].exchange(words(...request) + words('PING', 'end'), 'end\r\n');
    const others = clients.filter((client) => client !== clients[speaker]);
    received.push([
      first,
      ...(await Promise.all(others.map((client) => client.exchange(words('PING', 'end'), 'end\r\n')))),
    ]);
  }
  for (const client of clients) await client.exchange(words('RESET'), '+RESET\r\n');
  return received.map((texts) => texts.map(comparable));
}

/**
 * Removes the expected differences: client IDs, the version, HELLO's module list (Redis 8 has one module), and the
 * order of a client's pattern matches, which varies in Redis.
 */
function comparable(text: string): string {
  const matched = /[*>]4\r\n\$8\r\npmessage\r\n(\$\d+\r\n[^\r]*\r\n){3}/g;
  return text
    .replace(/(\r\nid\r\n):\d+|\$\d\r\n\d\.\d\.\d+/g, '$1')
    .replace(/(\r\nmodules\r\n)[\s\S]*?(?=\$3\r\nend)/g, '$1')
    .replace(new RegExp(`(${matched.source})+`, 'g'), (all) => all.match(matched)!.sort().join(''));
}

t.test(
  'Redis listener: replies match redis-server for random command sequences',
  { skip: missing('redis-server', '--version') },
  async (t) => {
    const port = await claimPort();
    const server = await startRedis(port);
    t.teardown(() => server.kill());
    const nodes = await startMesh(2);
    t.teardown(() => Promise.all(nodes.map((node) => node.close())));
    const [one, two] = nodes.map(({ addresses }) => addresses.redis);
    const open = (...addresses: string[]) => Promise.all(addresses.map((address) => Raw.open(t, address)));
    const ofRedis = await open(...Array<string>(3).fill(`127.0.0.1:${port}`));
    const ofMesh = await open(one, two, two);
    await fc.assert(
      fc.property(fc.array(step, { minLength: 5, maxLength: 15 }), async (steps) => {
        const [expected, got] = await Promise.all([runSteps(ofRedis, steps), runSteps(ofMesh, steps)]);
        deepStrictEqual(got, expected);
      }),
      { numRuns: 30 },
    );
  },
);

t.test(
  'Redis listener: SELECT and report types match redis-server',
  { skip: missing('redis-server', '--version') },
  async (t) => {
    const port = await claimPort();
    const server = await startRedis(port);
    t.teardown(() => server.kill());
    const [node] = await startMesh(1);
    t.teardown(() => node.close());
    const answers = async (address: string): Promise<string[]> => {
      const client = await Raw.open(t, address);
      const sendRequest = (request: string) => client.exchange(`${request}\r\nECHO end\r\n`, '$3\r\nend\r\n');
      const found: string[] = [];
      for (const index of ['0', '15', '16', '-1', '01', '+1', 'x']) found.push(await sendRequest(`SELECT ${index}`));
      for (const protocol of [2, 3]) {
        await sendRequest(`HELLO ${protocol}`);
        found.push(await sendRequest('INFO cluster'), await sendRequest('INFO unknown'));
        found.push((await sendRequest('CLIENT INFO'))[0], (await sendRequest('CLIENT LIST'))[0]);
      }
      return found;
    };
    t.strictSame(await answers(node.addresses.redis), await answers(`127.0.0.1:${port}`));
  },
);
