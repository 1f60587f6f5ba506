import t from 'tap';
import { Planner, sumOf } from '../../../src/node/rebalance/planner.js';
import { until } from '../../support/until.js';
import { Client, startMesh, startNode } from '../cluster.js';

/** Runs a rebalance against a model of a load balancer. `route` returns the index of the node to which a client reconnects. */
function simulate(initial: number[], route: (turn: number, from: number, counts: number[]) => number | null) {
  const [counts, planner] = [[...initial], new Planner(0.15, 5000)];
  for (let closed = 0; ;) {
    const byNode = new Map(counts.map((count, i) => [`${i}`, count]));
    const step = planner.next(byNode);
    if (step.kind !== 'close') return { ...step, counts, closed, perClient: closed / sumOf(byNode) };
    for (const [from, count] of step.counts)
      for (let i = 0; i < count; i++) {
        counts[from]--;
        const to = route(closed++, Number(from), counts);
        if (to !== null) counts[to]++;
      }
  }
}

t.test('Planner: a round-robin proxy needs at most one reconnect per client, with 3 nodes or 30', async (t) => {
  for (const initial of [
    [750, 250, 0],
    [7500, 2500, 0],
    [...Array(29).fill(1000), 0],
    [9000, ...Array(29).fill(0)],
    [5, 0],
  ]) {
    const { kind, counts, perClient } = simulate(initial, (turn) => turn % initial.length);
    const mean = initial.reduce((a, b) => a + b) / initial.length;
    t.equal(kind, 'balanced');
    t.ok(
      counts.every((count) => Math.abs(count - mean) <= 0.2 * mean),
      `${counts}`,
    );
    t.ok(perClient <= 1, `${perClient}`);
  }
});

t.test(
  'Planner: closes nothing if the load is even, and only the surplus with a least-connections proxy',
  async (t) => {
    for (const even of [[0, 0], [1, 0, 0], [110, 90], [7]])
      t.hasStrict(
        simulate(even, () => 0),
        { kind: 'balanced', closed: 0 },
      );
    const fewest = (_turn, _from, counts) => counts.indexOf(Math.min(...counts));
    t.hasStrict(simulate([900, 900, 0], fewest), { counts: [600, 600, 600], closed: 600 });
  },
);

t.test('Planner: stops after a sample if the clients stay, avoid a node or do not reconnect', async (t) => {
  const same = { kind: 'stopped', reason: /return to the same nodes instead of 2/, closed: 500 };
  t.match(
    simulate([5000, 5000, 0], (_, from) => from),
    same,
  );
  t.match(
    simulate([5000, 5000, 0], (turn) => turn % 2),
    same,
  );
  t.match(
    simulate([5000, 5000, 0], () => null),
    { reason: /did not reconnect/, closed: 500 },
  );
  t.match(
    simulate([6, 0], () => 0),
    { reason: /two reconnects per client/ },
  );
});

t.test('rebalance.start: any node reports and stops the rebalance, and it ends if a node leaves', async (t) => {
  const [one, two] = await startMesh(2);
  t.teardown(() => Promise.all([one.close(), two.close()]));
  const call = async ({ addresses }, method: string, params = {}) => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
    return (await fetch(`http://${addresses.api}/v2/rebalance.${method}`, request)).json();
  };
  t.strictSame(await call(one, 'status'), { rebalance: null, unconfirmed: [] });
  t.match(await call(one, 'start'), { state: 'balanced', closed: 0 });
  t.match(await call(one, 'start', { nodes: ['node-1', 'nod-2'] }), { error: { message: /matches "nod-2"/ } });

  const gateway = await startNode('edge', { node: { role: 'gateway' }, cluster: { seeds: [one.addresses.peers] } });
  await until(async () => Object.keys((await call(one, 'start')).connections ?? {}).join() === 'edge');
  await gateway.close();
  await until(() => one.mesh.cluster.members().length === 1);

  const clients = await Promise.all(Array.from({ length: 40 }, () => Client.open(two.addresses.clients[0], '/')));
  t.match(await call(one, 'start', { nodes: ['*-2'] }), { state: 'balanced' });
  t.match(await call(one, 'start', { perSecond: 1 }), { state: 'running', connections: { 'node-1': 0, 'node-2': 40 } });
  t.match(await Promise.race(clients.map(({ closed }) => closed)), { code: 1012 });
  t.match(await call(two, 'start'), { error: { code: 'conflict' } });
  t.match(await call(two, 'stop'), { rebalance: { node: 'node-1', state: 'stopped', reason: 'a user stopped it' } });

  t.match(await call(one, 'start', { perSecond: 1 }), { state: 'running' });
  await two.close();
  await until(async () => /^node-2 /.test((await call(one, 'status')).rebalance.reason));
});
