/** What a node tells the owners of its channels, and when it says that this was all (rule 2). The judge looks at each sync mark. */
import t from 'tap';
import type { Frame } from '../../../src/core/frames/index.js';
import { patternName } from '../../../src/core/pattern.js';
import type { Peer } from '../../../src/core/peers/peer.js';
import type { PeerTable } from '../../../src/core/peers/peer-table.js';
import type { ChannelState } from '../../../src/core/routing/channel-state.js';
import { ChannelTable } from '../../../src/core/routing/channel-table.js';
import { Interests } from '../../../src/core/routing/interest.js';
import type { Owners } from '../../../src/core/routing/owners.js';
import { quietSwarm } from '../../../src/sim/scenario/baseline.js';
import { Stage } from '../../sim/stage.js';
import { testClock } from '../test-clock.js';

const QUIET = quietSwarm().load;

t.test(
  'a session that begins amid a walk through all interest gets its sync mark after a walk of its own',
  async (t) => {
    // The walk takes 30 ms; the session is lost and comes back at another moment of it each time.
    for (let lostAt = 0; lostAt < 30; lostAt += 3) {
      const tuning = { replicateAllUpTo: 0, replicas: 1, walkChannels: 1, redialMinMs: 1 };
      const stage = new Stage({ nodes: 2, tuning, load: { ...QUIET, channels: 30 } }).ready();
      for (const channel of stage.sim.workload.channels) stage.subscribed(0, channel);
      stage.sim.cluster.start(stage.sim.cluster.addSite(), [stage.site(1)]);
      const syncs = stage.frames('sync');
      stage.until('the walk begins', () => stage.node(0).mesh.members().length === 2);
      stage.run(lostAt).sim.cluster.reset(stage.site(0), stage.site(1));
      stage.run(2000);
      t.ok(syncs.length > 0);
      t.same(stage.end(), [], `lost after ${lostAt} ms`);
    }
  },
);

t.test('interest outlives the last subscriber for a while; who comes back meanwhile goes on with it', async (t) => {
  const stage = new Stage({ nodes: 2, tuning: { replicateAllUpTo: 0, replicas: 1, lingerMs: 1000 } }).ready();
  const theirs = Array.from({ length: 50 }, (_, i) => `c${i}`).filter((name) => stage.owners(name)[0] === 1);
  const [a, b, c] = theirs;
  const registers = stage.frames('register');
  const counts = () => [stage.node(0).mesh.counts().interest, stage.node(1).mesh.counts().directory];
  for (const name of [a, b, c]) stage.subscribed(0, name);
  t.equal(registers.length, 3);
  stage.unsubscribe(0, a);
  stage.run(500);
  stage.unsubscribe(0, b);
  stage.unsubscribe(0, c);
  stage.run(400);
  stage.subscribed(0, b);
  t.equal(registers.length, 3, 'the owner knows already');
  t.same(counts(), [3, 3]);
  stage.run(110);
  t.same(counts(), [2, 2]);
  stage.run(450);
  t.same(counts(), [2, 2]);
  stage.run(50);
  t.same(counts(), [1, 1]);
  stage.run(5000);
  t.same(counts(), [1, 1]);
  t.same(stage.published(1, b), { success: 1, fail: 0, unconfirmed: [] });
  t.same(stage.end(), []);
});

/**
 * A node `m` among `x`, `y` and `z`. A channel's name begins with its owners, unless `moved` says who they are by now. `said` is what each
 * node was told, with the number of the first registration.
 */
function telling(besides = 0) {
  const { clock, pass } = testClock();
  const said: string[] = [];
  const nodes = ['x', 'y', 'z'].map((nodeId) => {
    const sendControl = (frame: Frame): void => {
      if (frame.kind !== 'register') return void said.push(`${nodeId} ${frame.kind}`);
      const names = frame.channels.map((name, i) => `${frame.off.includes(i) ? '-' : '+'}${name}`);
      said.push(`${nodeId} ${frame.first}: ${names.join(' ')}`);
    };
    return { nodeId, session: {} as object | null, inView: true, outbox: { sendControl, takesControl: true } };
  });
  const [x, y, z] = nodes as unknown as Peer[];
  const moved = new Map<string, string>();
  const ownersOf = (channel: ChannelState): string[] => {
    const owners = [...(moved.get(channel.name) ?? channel.name.split('-')[0])];
    channel.owned = owners.includes('m');
    return owners;
  };
  const copies: string[] = [];
  const waiting: (() => void)[] = [];
  const progressed: string[] = [];
  const channels = new ChannelTable();
  const interests = new Interests(
    channels,
    {
      selfId: 'm',
      digest: 'd',
      inView: nodes,
      all: () => nodes,
      find: (id: string) => nodes.find(({ nodeId }) => nodeId === id),
    } as unknown as PeerTable,
    { of: ownersOf, owns: (channel: ChannelState) => ownersOf(channel).includes('m') } as unknown as Owners,
    {
      added: ({ name }, _nodeId, done) => {
        copies.push(`+${name}`);
        waiting.push(done);
      },
      removed: ({ name }) => void copies.push(`-${name}`),
    },
    clock,
    { registerBatchMs: 10, lingerMs: 100, walkChannels: 2 },
    ({ name }) => void progressed.push(name),
    () => (besides === 0 ? null : Array(besides).fill(null).values()),
  );
  const run = (ms: number): string[] => {
    pass(ms);
    return said.splice(0);
  };
  const want = (...names: string[]): void => {
    for (const name of names) interests.want(channels.get(name));
  };
  const unwant = (name: string): void => interests.unwant(channels.get(name));
  const isKnown = (name: string): boolean => interests.acknowledged(channels.get(name));
  return { interests, channels, nodes, x, y, z, moved, copies, waiting, progressed, run, want, unwant, isKnown };
}

t.test('the owners are told of many channels at once, and a channel is known when all of them say so', async (t) => {
  const { interests, x, y, copies, waiting, progressed, run, want, isKnown } = telling();
  want('xy-1', 'x-2', 'mx-3');
  t.same([run(9), run(1)], [[], ['x 1: +xy-1 +x-2 +mx-3', 'y 1: +xy-1']]);
  interests.onRegisterAck(x, [1, 3]);
  t.same(progressed, ['xy-1', 'x-2', 'mx-3']);
  t.same(['xy-1', 'x-2', 'mx-3'].map(isKnown), [false, true, false]);
  t.notOk(interests.quiet());
  interests.onRegisterAck(y, [1, 1]);
  t.ok(isKnown('xy-1'));
  t.ok(interests.quiet());
  t.same([copies, waiting.length], [['+mx-3'], 1], 'copies of its own answer lack it until then');
  waiting[0]();
  t.ok(isKnown('mx-3'));
  t.equal(progressed.at(-1), 'mx-3');
});

t.test('a pattern is told to everybody at once, and in each new session, and its end as well', async (t) => {
  const { interests, channels, nodes, x, y, z, copies, run, want, unwant, isKnown } = telling();
  const name = patternName('n.*');
  nodes[2].session = null;
  want(name, 'x-1');
  t.same(run(0), [`x 1: +${name}`, `y 1: +${name}`]);
  t.equal(interests.size, 2);
  interests.onRegisterAck(x, [1, 1]);
  interests.onRegisterAck(y, [1, 1]);
  t.notOk(isKnown(name));
  nodes[2].session = {};
  interests.tellPatterns(z);
  t.same(run(0), [`z 1: +${name}`]);
  t.notOk(isKnown(name));
  interests.onRegisterAck(z, [1, 1]);
  t.ok(isKnown(name));
  nodes[0].session = {};
  interests.sessionLost(x);
  t.notOk(isKnown(name), 'x may have forgotten it');
  interests.tellPatterns(x);
  interests.onRegisterAck(x, [1, 1]);
  t.ok(isKnown(name));
  run(0);
  unwant(name);
  t.same(run(0).sort(), [`x 2: -${name}`, `y 2: -${name}`, `z 2: -${name}`]);
  t.same([interests.size, channels.size, copies], [1, 1, [`-${name}`]]);
});

t.test('in a new view the new owners are told first, then comes the sync mark', async (t) => {
  const { interests, moved, run, want, isKnown } = telling(2);
  want('x-1', 'x-2', 'x-3');
  run(10);
  moved.set('x-1', 'y');
  moved.set('x-3', 'm');
  interests.registerAll();
  t.same(run(0), ['x 4: -x-1', 'y 1: +x-1'], 'the walk takes its time');
  interests.viewChanged();
  t.same(run(10), [], 'that view is over');
  interests.registerAll();
  interests.registerAll();
  t.same(run(10), ['x 5: -x-3', 'x sync', 'y sync', 'z sync']);
  t.notOk(isKnown('x-3'));
});

t.test('in a new session that node alone is told all that is its own, and has one sync mark', async (t) => {
  const { interests, nodes, x, run, want } = telling();
  want('xy-1', 'y-2', 'x-3');
  run(10);
  interests.registerAll();
  nodes[0].session = {};
  interests.sessionLost(x);
  interests.sessionBegan(x);
  t.same(run(10), ['x 1: +xy-1', 'x 2: +x-3', 'y sync', 'z sync', 'x sync']);
  interests.sessionBegan(x);
  interests.sessionLost(x);
  t.same(run(10), []);
});

t.test('a peer is told of many channels no faster than its lane takes them', async (t) => {
  const { interests, nodes, x, run, want } = telling();
  want('x-1', 'x-2', 'x-3', 'x-4');
  run(10);
  nodes[0].session = {};
  interests.sessionLost(x);
  interests.sessionBegan(x);
  nodes[0].outbox.takesControl = false;
  t.same([run(0), run(1000)], [['x 1: +x-1 +x-2'], []]);
  nodes[0].outbox.takesControl = true;
  t.same(run(20), ['x 3: +x-3 +x-4', 'x sync']);
});

t.test('interest ends in the order in which the subscribers went, or at once with the node', async (t) => {
  const { interests, channels, copies, run, want, unwant } = telling();
  want('x-1', 'x-2', 'y-3', 'y-4');
  run(10);
  unwant('x-1');
  run(50);
  unwant('x-2');
  t.same([run(49), run(1), run(49), run(1)], [[], ['x 3: -x-1'], [], ['x 4: -x-2']]);
  unwant('y-3');
  t.same([run(99), run(1)], [[], ['y 3: -y-3']]);
  interests.withdrawAll();
  t.same([run(0), interests.size, channels.size], [['y 4: -y-4'], 0, 0]);
  unwant('y-4');
  t.same([run(200), copies], [[], ['-x-1', '-x-2', '-y-3', '-y-4']]);
});

t.test('of channels whose names are made up no more than 100,000 are remembered', async (t) => {
  const { interests, channels, run, want, unwant } = telling();
  for (let i = 0; i < 100_010; i++) {
    want(`x-${i}`);
    unwant(`x-${i}`);
  }
  t.same([interests.size, channels.size], [100_000, 100_000]);
  run(200);
  t.same([interests.size, channels.size], [0, 0]);
});
