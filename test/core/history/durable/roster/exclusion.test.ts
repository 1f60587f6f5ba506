/** The early exclusion of a silent replica, with the default timings. All times are on the virtual clock. */
import t from 'tap';
import { statusOf } from '../../../../../src/sim/durable/durable-cluster.js';
import { exclusionsOn, longestPublish, start, subscribe } from './exclusion-helpers.js';

const isMember = ({ node }, { nodeId }) => node.mesh.cluster.members().some((member) => member.nodeId === nodeId);

t.test('Early exclusion: the node is not declared dead any sooner', async (t) => {
  const { stage, replicas } = start();
  const [other, frozen] = replicas;
  stage.cluster.stall(frozen, 60_000);
  stage.send(other);
  t.ok(stage.run(5300) && isMember(other, frozen));
  t.notOk(stage.run(700) && isMember(other, frozen));
});

for (const [title, nodes, disturb] of [
  ['another node can reach the replica', 3, ({ cluster }, [a, b]) => cluster.hold(b, a)],
  ['two nodes are silent', 5, ({ cluster }, [, b, c]) => [b, c].map((site) => cluster.stall(site, 600))],
  ['a member is away', 5, (stage, [, b, c]) => stage.crash(c).run(15_000).cluster.stall(b, 600)],
  ['only its disk stalls', 3, (_, [, b]) => b.disk.stall(600)],
  [
    'the event loop of another node was delayed',
    3,
    (stage, [, b, c]) => {
      stage.turn(c, () => c.node.mesh.loopDelay(220));
      stage.cluster.stall(b, 600);
    },
  ],
  [
    'recent writes were slow',
    3,
    (stage, [a, b]) => {
      a.disk.stall(250);
      stage.publish(a);
      stage.cluster.stall(b, 600);
    },
  ],
])
  t.test(`Early exclusion: no replica is left out if ${title}`, async (t) => {
    const { stage, replicas } = start({ nodes });
    disturb(stage, replicas);
    const publication = stage.send(replicas[0]);
    t.notOk(stage.run(550).isAcknowledged(publication));
    stage.cluster.heal();
    t.strictSame([stage.run(500).isAcknowledged(publication), exclusionsOn(replicas[0])], [true, 0]);
  });

t.test('Early exclusion: needless exclusions become rarer, and useful ones do not', async (t) => {
  for (const [pauseMs, expected] of [
    [240, [0, 3, 8]],
    [1000, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]],
  ]) {
    const { stage, replicas } = start();
    const [other, frozen] = replicas;
    const rounds = [];
    for (let round = 0; round < 10; round++) {
      stage.cluster.stall(frozen, pauseMs);
      stage.send(other);
      stage.run(25_000);
      if (exclusionsOn(other) > rounds.length) rounds.push(round);
    }
    t.strictSame(rounds, expected);
  }
});

t.test('Early exclusion: a leader whose links become slow is left out early only once', async (t) => {
  const { stage, replicas } = start();
  const [slow, other] = replicas;
  for (const site of replicas) stage.cluster.slow(slow, site, 200);
  const sent = Array.from({ length: 90 }, () => stage.run(1000).send(other));
  stage.run(1000);
  t.strictSame([sent.every((one) => stage.isAcknowledged(one)), exclusionsOn(other)], [true, 1]);
});

t.test('Early exclusion: idle channels are compared and checked only if the node stays away', async (t) => {
  const idle = Array.from({ length: 90 }, (_, i) => `idle.${i}`);
  const { stage, replicas } = start({ idle });
  const [frozen, other] = replicas;
  for (const name of idle) {
    for (const site of replicas) subscribe(stage, site, name);
    longestPublish(stage, other, 20, name);
  }
  const idleReads = [];
  stage.run(500).cluster.world.network.watch = (_to, _from, _lane, frames) =>
    idleReads.push(...frames.filter(({ kind, channel }) => kind === 'read' && channel !== 'orders'));
  const compared = () => statusOf(other.node).comparedChannels;
  stage.cluster.stall(frozen, 1000);
  stage.send(other);
  t.equal(stage.run(900) && compared(), 0);
  t.strictSame([stage.run(15_000) && compared(), idleReads.length, exclusionsOn(other)], [0, 0, 1]);
  stage.cluster.stall(frozen, 4000);
  stage.send(other);
  stage.run(3000);
  t.ok(compared() > 20 && idleReads.length > 20, `${compared()} comparisons and ${idleReads.length} reads`);
});
