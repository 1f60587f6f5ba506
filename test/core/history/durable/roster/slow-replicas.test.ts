/** Nodes that are slow but alive, with the default timings. */
import t from 'tap';
import { load, membersOn, publishMs, slowDisks, slowWarningsOn, start, termOf } from './slow-replicas-helpers.js';

t.test(
  'Slow replica: subscribers on all nodes receive the messages that were in flight when it was left out',
  async (t) => {
    for (const index of [0, 1]) {
      const stage = start();
      const [slow, other] = [index, 2].map((i) => stage.replicas[i]);
      const received = stage.cluster.sites.slice(0, 3).map((site) => {
        const messages = [];
        const subscriber = { id: 'client', onMessage: (message) => messages.push(message) };
        stage.turn(site, () => site.node.mesh.subscriptions.subscribe(subscriber, stage.model.channel.name, () => {}));
        return messages;
      });
      slowDisks([slow], 700);
      // A later message would reveal the missing ones, so the traffic ends with the term.
      const sent = [];
      for (stage.run(470); membersOn(other).includes(slow.nodeId); stage.run(470)) sent.push(stage.send(other));
      stage.run(3000);
      t.ok(sent.every((publication) => stage.isAcknowledged(publication)));
      t.strictSame(
        received.map(({ length }) => length),
        [sent.length, sent.length, sent.length],
      );
    }
  },
);

t.test('Slow replica: one end of a single slow link is left out', async (t) => {
  const stage = start();
  const [leader, follower, other] = stage.replicas;
  const [lower, higher] = [leader.nodeId, follower.nodeId].sort();
  stage.cluster.slow(leader, follower, 400);
  load(stage, other, 25);
  t.match(slowWarningsOn(other), [{ nodes: [higher], text: `to respond to ${lower}` }]);
  t.strictSame(membersOn(other), [lower, other.nodeId].sort());
});

t.test('Slow replica: the warning names the disk if reads block the node', async (t) => {
  const stage = start();
  const [other, slow] = stage.replicas;
  let blockedMs = 0;
  Object.defineProperty(slow.disk.store, 'blockedMs', { get: () => (blockedMs += 1000) });
  stage.cluster.busy(slow, 700);
  load(stage, other, 12);
  t.match(slowWarningsOn(other), [{ nodes: [slow.nodeId], text: /waits for reads from its disk/ }]);
});

t.test('Slow replica: two slow disks of seven are both left out', async (t) => {
  const stage = start(7);
  const [other, ...slow] = stage.replicas;
  slowDisks(slow, 500);
  load(stage, other, 30);
  t.equal(membersOn(other).length, 5);
  t.ok(publishMs(stage, other) < 20);
});

for (const [title, nodes, count, ms, warnings] of [
  ['all disks are equally slow', 3, 3, 700, 0],
  ['most disks are slow', 3, 2, 700, 2],
  ['all replicas of a channel are slow', 7, 3, 700, 3],
  ['the difference is small', 3, 1, 150, 1],
  ['the cluster has two nodes', 2, 1, 700, 1],
])
  t.test(`Slow replica: no node is left out if ${title}`, async (t) => {
    const stage = start(nodes);
    const [site] = stage.cluster.sites;
    const term = termOf(site);
    slowDisks(stage.replicas.slice(0, count), ms);
    load(stage, site, 40);
    t.strictSame([termOf(site), slowWarningsOn(site).length], [term, warnings]);
  });

for (const [title, highMs, highSeconds, lowMs, lowSeconds, terms] of [
  ['short slow periods cause no term', 700, 7, 0, 15, 0],
  ['a disk that varies around the threshold causes one term', 300, 20, 180, 40, 1],
])
  t.test(`Slow replica: ${title}`, async (t) => {
    const stage = start();
    const [other, slow] = stage.cluster.sites;
    const term = termOf(other);
    for (let round = 0; round < 3; round++) {
      slowDisks([slow], highMs);
      load(stage, other, highSeconds);
      slowDisks([slow], lowMs);
      load(stage, other, lowSeconds);
    }
    t.equal(termOf(other) - term, terms);
  });

t.test('Slow replica: it is taken back when another node fails', async (t) => {
  const stage = start();
  const [other, slow, failing] = stage.cluster.sites;
  slowDisks([slow], 400);
  load(stage, other, 25);
  t.strictSame(membersOn(other), ['n1', 'n3']);
  stage.cluster.crash(failing, false);
  t.not(stage.run(5000).publish(other), null);
  t.strictSame([membersOn(other), stage.end()], [['n1', 'n2'], []]);
});

t.test('Slow replica: the nodes stop exchanging reports when writes are fast again', async (t) => {
  const stage = start();
  const { sites, world } = stage.cluster;
  const reports = [];
  world.network.watch = (_to, _from, _lane, frames) =>
    reports.push(...frames.filter(({ op }) => op?.startsWith('durable-latency')));
  slowDisks([sites[1]], 150);
  load(stage, sites[0], 10);
  slowDisks([sites[1]], 0);
  load(stage, sites[0], 20);
  t.not(reports.splice(0).length, 0);
  load(stage, sites[0], 10);
  t.equal(reports.length, 0);
});

t.test('Slow replica: it reports a term to the coordinator only after its disk has synced the roster', async (t) => {
  const stage = start();
  const [, slow, crashed] = stage.cluster.sites;
  const { agent } = slow.node.mesh.components.history.durable.storage;
  const before = termOf(slow);
  slowDisks([slow], 20_000);
  stage.crash(crashed).sim.waitFor(() => (agent.term?.number > before ? null : 'no roster is accepted'));
  const accepted = agent.term.number;
  const states = [];
  stage.turn(slow, () => agent.describe((state) => states.push(state)));
  stage.run(15_000);
  t.match(states, [{ isSlow: true, term: 0, pendingTerm: accepted }]);
});
