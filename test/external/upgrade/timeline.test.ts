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

t.test(
  'Upgrade: a node that started later names a stopped node, in a cluster with release 0.15.0',
  { skip: baselineMissing },
  async (t) => {
    const previous = buildBaseline('0.15.0');
    const cluster = await Cluster.start(2, [], { direct: true, program: previous });
    t.teardown(() => cluster.stop());
    const [old, gone] = cluster.nodes;
    const join = async (id: string, program: string) => {
      const node = await cluster.add(id);
      node.program = program;
      await node.start();
      return node;
    };
    const notesOf = async ({ addresses }: typeof old): Promise<string> => {
      const body = JSON.stringify({ channel: 'a', sinceSeconds: 600 });
      const response = await fetch(`http://${addresses.api}/v2/traces.start`, { method: 'POST', body });
      return JSON.parse(await response.text()).past.notes.join('\n');
    };

    await gone.end('SIGTERM');
    await cluster.agrees([old]);
    const upgraded = await join('node-3', MAIN);
    await cluster.agrees([old, upgraded]);
    const notes = await notesOf(upgraded);
    t.match(notes, /stopped or failed at an unknown time.*: node-2\./);
    t.match(notes, /stopped more than .* ago may not be named/);
    t.match(notes, /too old to record purges: node-1\./);

    await old.end('SIGTERM');
    await cluster.agrees([upgraded]);
    const late = await join('node-4', previous);
    await cluster.agrees([upgraded, late]);
    t.match(await notesOf(late), /all records of the stopped node node-1/);
  },
);
