/** The past events of a trace in a cluster with an older node. Release 0.14.0 keeps no records, and 0.15.0 marks no guesses. */
import t from 'tap';
import { watch } from '../../../src/cli/remote/watch.js';
import { Cluster } from '../../processes/cluster.js';
import { MAIN } from '../../support/program.js';
import { baselineMissing, buildBaseline } from './baseline.js';

type Node = Cluster['nodes'][number];

async function call(node: Node, method: string, params: object) {
  const response = await fetch(`http://${node.addresses.api}/v2/${method}`, {
    method: 'POST',
    body: JSON.stringify(params),
  });
  return JSON.parse(await response.text());
}

t.test(
  'Upgrade: a timeline names an old node, whose live events still arrive',
  { skip: baselineMissing },
  async (t) => {
    const cluster = await Cluster.start(1, [], { direct: true, program: buildBaseline('0.14.0') });
    t.teardown(() => cluster.stop());
    const [old] = cluster.nodes;
    const upgraded = await cluster.add('node-2');
    upgraded.program = MAIN;
    await upgraded.start();
    await cluster.agrees();
    const publishOnBoth = () =>
      Promise.all(cluster.nodes.map((node) => call(node, 'publish', { channel: 'a', data: '1' })));

    await publishOnBoth();
    const { id, past, unconfirmed } = await call(upgraded, 'traces.start', { channel: 'a', sinceSeconds: 600 });
    t.strictSame(unconfirmed, []);
    t.match(past.events, [{ node: 'node-2', event: 'publish' }]);
    t.match(past.notes.join(), /too old to keep records: node-1\./);
    t.notMatch(past.notes.join(), /did not answer/);
    await publishOnBoth();
    for (const reader of cluster.nodes)
      t.strictSame((await call(reader, 'traces.read', { id })).events.map(({ node }) => node).sort(), [
        'node-1',
        'node-2',
      ]);
    await t.rejects(watch({ api: old.addresses.api, channel: 'a', since: 60 }, t.fail, t.fail), /too old for --since/);
  },
);

t.test('Upgrade: a timeline has the guesses of both releases, on either node', { skip: baselineMissing }, async (t) => {
  const cluster = await Cluster.start(1, [], { direct: true, program: buildBaseline('0.15.0') });
  t.teardown(() => cluster.stop());
  const upgraded = await cluster.add('node-2');
  upgraded.program = MAIN;
  await upgraded.start();
  await cluster.agrees();
  for (const node of cluster.nodes) await call(node, 'publish', { channel: 'user.7', data: '1' });
  const guessesOn = async (node: Node) => {
    const { past } = await call(node, 'traces.start', { user: '7', sinceSeconds: 600 });
    return past.events.map(({ node, guess }) => `${node} ${guess}`).sort();
  };
  t.strictSame(await guessesOn(upgraded), ['node-1 true', 'node-2 true']);
  t.strictSame(await guessesOn(cluster.nodes[0]), ['node-1 undefined', 'node-2 true']);
});
