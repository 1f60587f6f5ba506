/** Simulations in which one replica shrinks its history, because its container is nearly full. */
import t from 'tap';
import type { ChannelLog } from '../../../../../src/core/history/log/channel-log.js';
import type { PublishResult } from '../../../../../src/core/message/outcome.js';
import { drawSwarm } from '../../../../../src/sim/scenario/swarm.js';
import { Simulation } from '../../../../../src/sim/simulation.js';
import { override } from '../../../../../src/sim/world/override.js';
import type { SimNode } from '../../../../../src/sim/world/sim-node.js';
import { bytes, HISTORY, HistoryStage, textOf } from '../../../../sim/stages/history-stage.js';

const CHANNEL = 'h-room';
const TEXTS = Array.from({ length: 60 }, (_, i) => String(i).padEnd(1000));

for (const [rank, role] of ['leader', 'next leader', 'last follower'].entries()) {
  t.test(`Shrinking history: the ${role} causes no false recovery and no repeated copies`, async (t) => {
    const history = { ...HISTORY, ttlMs: 3_600_000 };
    const stage = new HistoryStage({ nodes: 3, history, tuning: { replicas: 3, historyBytes: 90_000 } }).ready();
    const replicas = stage
      .node(0)
      .mesh.replicasOf(CHANNEL)
      .map((id) => [0, 1, 2].find((i) => stage.node(i).nodeId === id)!);
    const [leader, , last] = replicas;
    const small = stage.node(replicas[rank]);
    let appends = 0;
    override(small.mesh.components.history!.memory.logs, 'append', (append) => (channelLog, entry) => {
      appends++;
      return append(channelLog, entry);
    });
    stage.sim.time.turn(small, () => small.mesh.history.shrinkTo(0));
    const positions = TEXTS.map(
      (text) =>
        stage.call<PublishResult>(last, (mesh, done) =>
          mesh.publish({ channel: CHANNEL, data: bytes(text), binary: false }, {}, done),
        ).position!,
    );
    /** Returns whether clients recover from an old and from a recent position. */
    const recover = (): boolean[] =>
      [5, 50].map((index) => {
        const client = stage.client(last);
        const outcome = stage.join(last, client, CHANNEL, { since: positions[index] });
        if (!outcome.ok) throw new Error(outcome.reason);
        const { reason, replay } = outcome.history!;
        if (reason === null) t.strictSame([...client.got, ...replay.map(textOf)], TEXTS.slice(index + 1));
        return reason === null;
      });

    stage.run(30_000);
    t.equal(appends, TEXTS.length, 'the replica receives each message once');
    t.ok(small.mesh.history.counts()!.entries <= 31);
    t.strictSame(recover(), [rank !== 0, true]);

    stage.left(leader).run(10_000);
    const afterHandover = appends;
    t.ok(recover()[1], 'a recent position survives the handover');
    stage.run(30_000);
    t.equal(appends, afterHandover);
    t.strictSame(stage.violations, []);
  });
}

t.test('Shrinking history: the guarantees hold under random faults', async (t) => {
  let evictions = 0;
  let recovered = 0;
  for (let seed = 1; seed <= 6; seed++) {
    const sim = new Simulation(drawSwarm(seed, { profile: 'history', nodes: 3 }));
    override(sim.losses, 'observe', (observe) => (node: SimNode) => {
      observe(node);
      if (node.site.index !== seed % 3) return;
      const { logs } = node.mesh.components.history!.memory;
      // The simulated messages are tiny, so they would never reach a third of the usual budget.
      Object.assign(logs.shrinker, { limits: { historyBytes: 3000 } });
      const store = logs as unknown as { evictOldest(channelLog: ChannelLog): boolean };
      const reported = new Set<string>();
      override(store, 'evictOldest', (evict) => (channelLog) => {
        if (!evict(channelLog)) return false;
        evictions++;
        if (!reported.has(channelLog.name)) sim.losses.record('evicted', channelLog.name);
        reported.add(channelLog.name);
        return true;
      });
      node.mesh.history.shrinkTo(0);
    });
    const result = sim.run();
    t.strictSame(result.violations, [], `seed ${seed}`);
    recovered += result.recovered;
  }
  t.ok(evictions > 100 && recovered > 10, `${evictions} evictions and ${recovered} recoveries`);
});
