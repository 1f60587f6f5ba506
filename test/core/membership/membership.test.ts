import t from 'tap';
import type { MemberRecord } from '../../../src/core/frames/index.js';
import { PROFILES } from '../../../src/core/membership/timing-profiles.js';
import { name, TestCluster } from './test-cluster.js';

const names = (members: readonly MemberRecord[]): string[] => members.map((member) => member.nodeId);

t.test('Membership: adds gossiped members to the view and reports one change per event-loop iteration', async (t) => {
  const cluster = new TestCluster();
  const a = cluster.add('a');
  const records = ['b', 'c', 'd'].map((id) => cluster.add(id).self());
  for (const record of records) a.merge([record]);
  t.strictSame(names(cluster.viewOf(a).members), ['a'], 'the view does not change within the iteration');
  const before = cluster.viewOf(a).digest;
  cluster.endTurn();
  t.strictSame(names(cluster.viewOf(a).members), ['a', 'b', 'c', 'd']);
  t.not(cluster.viewOf(a).digest, before);
  const [change, ...more] = cluster.of('a').changes;
  t.strictSame(more, []);
  t.strictSame(names(change.joined), ['b', 'c', 'd']);
  t.equal(change.view.digest, cluster.viewOf(a).digest);
  t.equal(a.memberByBoot(records[1].boot)?.nodeId, 'c');
});

t.test('Membership: gossip spreads updates until all views have the same digest', async (t) => {
  const cluster = new TestCluster();
  for (let i = 0; i < 12; i++) cluster.add(name(i));
  for (let i = 1; i < 12; i++) cluster.meet(name(0), name(i));
  cluster.run(3000);
  const digests = new Set([...cluster.nodes.values()].map(({ membership }) => cluster.viewOf(membership).digest));
  t.equal(digests.size, 1);
  t.equal(cluster.viewOf(cluster.of(name(7)).membership).members.length, 12);
});

t.test('Membership: a role change alters the digest, but a suspicion does not', async (t) => {
  const cluster = new TestCluster();
  const [a, b] = cluster.addAll(3);
  t.ok(b.turnInto('full'), 'the role changes for a joining member');
  t.notOk(b.turnInto('full'));
  a.merge([b.self()]);
  cluster.endTurn();
  const digest = cluster.viewOf(a).digest;
  t.strictSame(cluster.viewOf(a).ring.owners('c'), [name(1)], 'joining members own no channels');
  a.merge([{ ...b.self(), state: 'suspect', accuser: name(2) }]);
  cluster.endTurn();
  t.equal(cluster.viewOf(a).digest, digest);
  t.equal(a.member(name(1))?.state, 'suspect');
  a.merge([{ ...b.self(), incarnation: 2, role: 'leaving' }]);
  cluster.endTurn();
  t.not(cluster.viewOf(a).digest, digest);
  t.equal(cluster.viewOf(a).members.length, 3, 'a leaving member stays in the view');
  t.notOk(cluster.viewOf(a).ring.owners('c').includes(name(1)), 'a leaving member owns no channels');
});

t.test('Membership: a suspect refutes the suspicion with a higher incarnation', async (t) => {
  const cluster = new TestCluster();
  const [a, b, c] = cluster.addAll(3);
  a.merge([{ ...b.self(), state: 'suspect', accuser: name(2) }]);
  cluster.run(3000);
  t.equal(b.self().incarnation, 1);
  t.equal(cluster.of(name(0)).counters.get('suspicions_total'), 1);
  t.equal(cluster.of(name(1)).counters.get('refutations_total suspicion'), 1);
  for (const membership of [a, b, c]) t.equal(membership.member(name(1))?.state, 'alive');
  t.strictSame(
    cluster.of(name(0)).changes.flatMap((change) => change.gone),
    [],
  );
});

t.test('Membership: a node resends its refutation to a member that gossips an outdated suspicion', async (t) => {
  const cluster = new TestCluster();
  const [a, b] = cluster.addAll(2);
  const suspected: MemberRecord = { ...b.self(), state: 'suspect', accuser: name(0) };
  b.merge([suspected]);
  cluster.run(5000);
  const late = cluster.add('late');
  late.merge([a.self(), suspected]);
  b.received('late', { kind: 'gossip', updates: [suspected] });
  cluster.run(10);
  t.equal(late.member(name(1))?.incarnation, 1);
});

t.test('Membership: a dead member can return only with the next generation', async (t) => {
  const cluster = new TestCluster();
  const [a, b] = cluster.addAll(3);
  cluster.disconnect(0, 1);
  const identity = b.self();
  a.merge([{ ...identity, state: 'dead', accuser: name(2) }]);
  cluster.endTurn();
  t.strictSame(names(cluster.viewOf(a).members), [name(0), name(2)]);
  t.ok(a.isTombstoned(identity));
  a.merge([{ ...identity, incarnation: 7 }]);
  cluster.endTurn();
  t.strictSame(names(cluster.viewOf(a).members), [name(0), name(2)], 'a higher incarnation does not override a death');

  b.accused(identity);
  t.equal(b.self().gen, 1);
  b.accused(identity);
  t.equal(b.self().gen, 1, 'a second accusation of the same identity is ignored');
  t.notOk(a.isTombstoned(b.self()));
  a.merge([b.self()]);
  cluster.endTurn();
  t.strictSame(names(cluster.viewOf(a).members), [name(0), name(1), name(2)]);
  t.ok(a.isTombstoned(identity), 'the old identity is still rejected');
  t.equal(a.tombstoneCount(), 0);
  t.equal(cluster.of(name(1)).counters.get('refutations_total death'), 1);
  t.equal(a.candidates().length, 0);
});

t.test(
  'Membership: keeps a connected member that another node declared dead, and lets it refute the death',
  async (t) => {
    const cluster = new TestCluster();
    const [a, b] = cluster.addAll(3);
    a.merge([{ ...b.self(), state: 'dead', accuser: name(2) }]);
    cluster.endTurn();
    t.strictSame(names(cluster.viewOf(a).members), [name(0), name(1), name(2)]);
    cluster.run(1000);
    t.equal(b.self().gen, 1);
    t.equal(a.member(name(1))?.gen, 1);
    t.strictSame(
      cluster.of(name(0)).changes.flatMap(({ gone }) => gone.map(({ how }) => how)),
      ['replaced'],
    );

    cluster.of(name(1)).silent = true;
    cluster.run(PROFILES.lan.probeIntervalMs * 5);
    t.equal(a.member(name(1))?.state, 'suspect');
    a.merge([{ ...b.self(), state: 'dead', accuser: name(2) }]);
    t.equal(a.member(name(1))?.state, 'dead', 'the death of a suspect is accepted');
  },
);

t.test('Membership: probes a member immediately when it is reported dead, even in a large mesh', async (t) => {
  const cluster = new TestCluster();
  const [a, b] = cluster.addAll(100);
  cluster.of(name(1)).silent = true;
  a.merge([{ ...b.self(), state: 'dead', accuser: name(2) }]);
  cluster.run(PROFILES.lan.probeIntervalMs * 2);
  t.match(a.member(name(1)), { state: 'suspect', accuser: name(0) });
});

t.test('Membership: a node refutes its own death with the next generation', async (t) => {
  const cluster = new TestCluster();
  const [a, b, c] = cluster.addAll(4);
  c.merge([{ ...a.self(), state: 'dead', accuser: name(3) }]);
  cluster.run(5000);
  t.equal(a.self().gen, 1);
  t.equal(new Set([a, b, c].map((membership) => cluster.viewOf(membership).digest)).size, 1);
  const replaced = cluster.of(name(1)).changes.flatMap((change) => change.gone.map(({ how }) => how));
  t.ok(replaced.includes('dead') || replaced.includes('replaced'), 'the old identity was removed from the view');
});

t.test('Membership: no generation or incarnation value can lock out a member or its restarted process', async (t) => {
  for (const count of [2 ** 20, 2 ** 50, 2 ** 52 - 1, Number.MAX_SAFE_INTEGER, 2 ** 63, 2 ** 64]) {
    const cluster = new TestCluster(PROFILES.local);
    const [a, b] = cluster.addAll(3);
    const isBack = (what: string): void => {
      for (let round = 0; round < 5; round++) {
        cluster.meet(name(1), name(0));
        cluster.meet(name(1), name(2));
        cluster.run(1000);
      }
      const own = cluster.of(name(1)).membership.self();
      t.strictSame(a.member(name(1)), own, `${what}, ${count}`);
      t.equal(cluster.viewOf(a).members.length, 3, `${what}, ${count}`);
    };
    a.merge([{ ...b.self(), state: 'suspect', incarnation: count, accuser: name(2) }]);
    isBack('suspected');
    a.merge([{ ...b.self(), state: 'dead', gen: count, accuser: name(2) }]);
    isBack('dead');
    a.merge([{ ...b.self(), state: 'dead', gen: count, boot: 9, accuser: name(2) }]);
    isBack('an earlier process');
    cluster.kill(name(1), true);
    cluster.run(10_000);
    cluster.add(name(1), 5);
    cluster.of(name(1)).ready = false;
    isBack('started again');
  }
});

t.test('Membership: a restarted process replaces its predecessor regardless of its instance ID', async (t) => {
  for (const [old, fresh] of [
    [5, 9],
    [9, 5],
  ]) {
    const cluster = new TestCluster();
    const a = cluster.add('a', 1);
    cluster.add('b', old);
    cluster.add('c', 2);
    cluster.meet('a', 'b');
    cluster.meet('a', 'c');
    cluster.run(1000);
    cluster.kill('b', false);
    const b = cluster.add('b', fresh);
    cluster.meet('a', 'b');
    cluster.run(3000);
    t.equal(a.member('b')?.boot, fresh, `${old}, then ${fresh}`);
    t.equal(a.member('b')?.state, 'alive');
    t.equal(a.memberByBoot(old), undefined);
    t.strictSame(
      cluster.of('c').changes.flatMap((change) => change.gone.map(({ how }) => how)),
      ['replaced'],
    );
    t.equal(new Set([a, b, cluster.of('c').membership].map((m) => cluster.viewOf(m).digest)).size, 1);
  }
});

t.test('Membership: all nodes remove a killed process within one second if its host refuses connections', async (t) => {
  for (const count of [2, 3, 10]) {
    const cluster = new TestCluster();
    cluster.addAll(count);
    cluster.run(5000);
    cluster.kill(name(1), true);
    cluster.run(950);
    for (const [id, { membership }] of cluster.nodes) {
      t.equal(cluster.viewOf(membership).members.length, count - 1, `${id} of ${count}`);
    }
    const causes = [...cluster.nodes.values()].map(({ membership }) => membership.whyGone(name(1)));
    t.ok(
      causes.includes('connection refused; the process is not running'),
      `one of ${count} nodes reports the refused connection`,
    );
  }
});

t.test('Membership: refused connections from one node do not remove a member that others can reach', async (t) => {
  const cluster = new TestCluster();
  const [a] = cluster.addAll(5);
  cluster.noSession.add(`${name(0)}>${name(1)}`);
  cluster.noSession.add(`${name(1)}>${name(0)}`);
  for (let i = 0; i < 60; i++) {
    a.linkLost(name(1), 'refused');
    cluster.run(1000);
  }
  for (const { changes } of cluster.nodes.values())
    t.strictSame(
      changes.flatMap((change) => change.gone),
      [],
    );
});

for (const [profile, count, limitMs] of [
  ['lan', 10, 10_000],
  ['local', 10, 3000],
  ['local', 3, 3000],
  ['lan', 2, 10_000],
] as const) {
  t.test(
    `Membership: removes an unresponsive host from a mesh of ${count} within ${limitMs} ms in profile ${profile}`,
    async (t) => {
      for (let seed = 1; seed <= 30; seed++) {
        const cluster = new TestCluster(PROFILES[profile], seed);
        cluster.addAll(count);
        cluster.run(20_000 + 37 * seed);
        cluster.of(name(1)).silent = true;
        cluster.run(limitMs);
        for (const [id, { membership }] of cluster.nodes) {
          if (id !== name(1))
            t.notOk(names(cluster.viewOf(membership).members).includes(name(1)), `${id}, seed ${seed}`);
        }
      }
    },
  );
}

t.test('Membership: declares no member dead in an idle mesh with high latency', async (t) => {
  const cluster = new TestCluster();
  cluster.latencyMs = 100;
  cluster.addAll(10);
  cluster.run(300_000);
  for (const { changes } of cluster.nodes.values())
    t.strictSame(
      changes.flatMap((change) => change.gone),
      [],
    );
});

t.test('Membership: sends about one probe per pair every three intervals in a small mesh', async (t) => {
  for (const [count, pairs] of [
    [2, 1],
    [3, 3],
  ]) {
    const cluster = new TestCluster(PROFILES.lan);
    cluster.addAll(count);
    cluster.run(20_000);
    const sent = (): number => [...cluster.nodes.values()].reduce((sum, node) => sum + node.sent, 0);
    const before = sent();
    cluster.run(300_000);
    const tables = 2 * 10 * count;
    const probes = (sent() - before - tables) / 2;
    t.ok(probes <= pairs * 100 * 1.1, `${probes} probes in 300 intervals with ${count} members`);
  }
});

t.test('Membership: indirect probes keep two members alive that cannot reach each other', async (t) => {
  const cluster = new TestCluster();
  cluster.addAll(4);
  cluster.noSession.add(`${name(0)}>${name(1)}`);
  cluster.noSession.add(`${name(1)}>${name(0)}`);
  cluster.run(120_000);
  for (const { changes } of cluster.nodes.values())
    t.strictSame(
      changes.flatMap((change) => change.gone),
      [],
    );
});

t.test('Membership: declares a member dead if it can receive but not send', async (t) => {
  const cluster = new TestCluster();
  cluster.addAll(4);
  for (let i = 1; i < 4; i++) cluster.cut.add(`${name(0)}>${name(i)}`);
  cluster.run(15_000);
  t.strictSame(names(cluster.viewOf(cluster.of(name(2)).membership).members), [name(1), name(2), name(3)]);
});

t.test('Membership: declares no member dead after the local process was paused', async (t) => {
  const cluster = new TestCluster();
  const [a] = cluster.addAll(3);
  a.merge([{ ...cluster.of(name(1)).membership.self(), state: 'suspect', accuser: name(2) }]);
  cluster.run(10);
  cluster.stall(60_000);
  cluster.run(2000);
  t.strictSame(
    cluster.of(name(0)).changes.flatMap((change) => change.gone),
    [],
  );
});

t.test('Membership: a graceful leave changes the role to leaving and then the state to left', async (t) => {
  const cluster = new TestCluster();
  const [a, b] = cluster.addAll(5);
  b.turnInto('full');
  cluster.run(2000);
  t.equal(a.member(name(1))?.role, 'full');
  b.turnInto('leaving');
  cluster.run(2000);
  t.equal(a.member(name(1))?.role, 'leaving');
  t.ok(names(cluster.viewOf(a).members).includes(name(1)));
  b.left();
  cluster.run(10);
  for (const [id, { membership, changes }] of cluster.nodes) {
    if (id === name(1)) continue;
    t.notOk(names(cluster.viewOf(membership).members).includes(name(1)));
    t.strictSame(
      changes.at(-1)?.gone.map(({ how }) => how),
      ['left'],
    );
  }
  t.strictSame(a.candidates(), [], 'a member that left is not dialed again');
});

t.test(
  'Membership: reports a member that refutes its death as returned, and ignores failed probes of its old generation',
  async (t) => {
    for (let ms = 50; ms < 3000; ms += 50) {
      const cluster = new TestCluster(PROFILES.lan, ms);
      const [a, b] = cluster.addAll(2);
      cluster.of(name(1)).silent = true;
      cluster.run(ms);
      cluster.of(name(1)).silent = false;
      cluster.disconnect(0, 1);
      a.merge([{ ...b.self(), state: 'dead', accuser: name(0) }]);
      cluster.endTurn();
      cluster.noSession.clear();
      b.accused();
      a.merge([b.self()]);
      cluster.run(500);
      t.ok(cluster.of(name(0)).changes.at(-1)?.returned.has(name(1)));
      t.equal(a.member(name(1))?.state, 'alive', `after ${ms} ms`);
    }
  },
);

t.test(
  'Membership: reconnect candidates are dead members and seeds, except the addresses of live members',
  async (t) => {
    const cluster = new TestCluster();
    const [a, b] = cluster.addAll(3);
    cluster.disconnect(0, 1);
    a.merge([{ ...b.self(), state: 'dead', accuser: name(2) }]);
    t.strictSame(a.candidates(['n-000:6788', 'n-002:6788', 'seed:1', 'n-001:6788']), ['seed:1', 'n-001:6788']);
  },
);

t.test('Membership: all views converge after a partition heals', async (t) => {
  for (let seed = 1; seed <= 20; seed++) {
    const cluster = new TestCluster(PROFILES.local, seed);
    cluster.addAll(6);
    const left = [0, 1, 2].map(name);
    const right = [3, 4, 5].map(name);
    for (const a of left) for (const b of right) cluster.noSession.add(`${a}>${b}`).add(`${b}>${a}`);
    cluster.run(10_000);
    t.strictSame(names(cluster.viewOf(cluster.of(left[0]).membership).members), left);
    t.strictSame(names(cluster.viewOf(cluster.of(right[0]).membership).members), right);
    const candidates = cluster.of(left[0]).membership.candidates();
    t.strictSame(
      candidates.sort(),
      right.map((id) => `${id}:6788`),
    );
    cluster.noSession.clear();
    // As in a real mesh, each node periodically dials one lost member. Push/pull repairs any missed updates.
    for (let round = 0; round < 30; round++) {
      for (const [id, { membership }] of cluster.nodes) {
        for (const address of membership.candidates().slice(0, 1)) cluster.meet(id, address.split(':')[0]);
      }
      cluster.run(1000);
    }
    const views = [...cluster.nodes.values()].map(({ membership }) => cluster.viewOf(membership));
    t.equal(new Set(views.map(({ digest }) => digest)).size, 1, `seed ${seed}`);
    t.equal(views[0].members.length, 6);
  }
});

t.test('Membership: recordsSince() returns the changed records, or all records for a count of 0', async (t) => {
  const cluster = new TestCluster();
  const [a, b] = cluster.addAll(4);
  const count = a.changeCount();
  t.strictSame(a.recordsSince(count), []);
  t.equal(a.recordsSince(0).length, 4);
  cluster.disconnect(0, 1);
  a.merge([{ ...b.self(), state: 'dead', accuser: name(2) }]);
  t.strictSame(names(a.recordsSince(count)), [name(1)]);
  const later = a.changeCount();
  for (const id of ['x', 'y']) {
    t.equal(a.recordsSince(later).length, id === 'x' ? 0 : 1);
    a.merge([{ ...b.self(), nodeId: id, boot: 9 }]);
  }
  t.strictSame(names(a.recordsSince(later)), ['x', 'y']);
  t.strictSame(names(a.recordsSince(count)), [name(1), 'x', 'y']);
});

t.test(
  'Membership: a joining node starts 1,000 generations above its predecessor and ignores older records',
  async (t) => {
    const cluster = new TestCluster();
    const a = cluster.add('a', 5);
    cluster.of('a').ready = false;
    const earlier: MemberRecord = { ...a.self(), boot: 9, gen: 3, state: 'dead' };
    a.merge([earlier]);
    t.equal(a.self().gen, 1003);
    a.merge([
      { ...earlier, gen: 2 },
      { ...earlier, gen: 3, state: 'alive' },
    ]);
    t.equal(a.self().gen, 1003);
  },
);

t.test('Membership: a ready node is replaced only by an overriding live process at another address', async (t) => {
  const cluster = new TestCluster();
  const a = cluster.add('a', 5);
  const other: MemberRecord = { ...a.self(), boot: 4, address: 'elsewhere:1' };
  a.merge([other]);
  t.strictSame([a.self().gen, cluster.of('a').successors], [0, []], 'a record with lower precedence is ignored');
  a.merge([{ ...other, boot: 6 }]);
  t.strictSame([a.self().gen, cluster.of('a').successors], [0, ['elsewhere:1']]);
  a.merge([{ ...other, boot: 6, state: 'dead' }]);
  t.equal(a.self().gen, 1000, 'a dead process is superseded');
  a.merge([{ ...a.self(), boot: 7, gen: 1001 }]);
  t.equal(a.self().gen, 2001, "a process at this node's own address is superseded");
  t.equal(cluster.of('a').successors.length, 1);
});

t.test(
  "Membership: admits a node ID's current identity, its next generation, and a new process 1,000 generations higher",
  async (t) => {
    const cluster = new TestCluster();
    const a = cluster.add('a');
    const b: MemberRecord = { ...a.self(), nodeId: 'b', boot: 5, gen: 2 };
    t.notOk(a.isTombstoned(b), 'an unknown node ID is admitted');
    a.merge([b]);
    const isClosed = (boot: number, gen: number): boolean => a.isTombstoned({ nodeId: 'b', boot, gen });
    t.strictSame(
      [isClosed(5, 1), isClosed(5, 2), isClosed(5, 3), isClosed(6, 1001), isClosed(6, 1002)],
      [true, false, false, true, false],
    );
  },
);

t.test('Membership: notifies a suspect when its session is restored, so that it refutes immediately', async (t) => {
  const cluster = new TestCluster();
  const [a, b] = cluster.addAll(3);
  cluster.run(20_000);
  a.merge([{ ...b.self(), state: 'suspect', accuser: name(2) }]);
  a.linkRestored(name(1));
  a.linkRestored(name(2));
  cluster.run(5);
  t.equal(b.self().incarnation, 1);
  t.equal(cluster.of(name(2)).membership.self().incarnation, 0);
});

t.test('Membership: a node that has left sends nothing and refutes nothing', async (t) => {
  const cluster = new TestCluster();
  const [a, b] = cluster.addAll(2);
  a.left();
  const { sent } = cluster.of(name(0));
  a.left();
  a.accused();
  a.merge([{ ...a.self(), state: 'dead', gen: 4 }]);
  a.received(name(1), { kind: 'gossip', updates: [{ ...a.self(), state: 'suspect' }] });
  cluster.run(60_000);
  t.strictSame([a.self().state, a.self().gen, cluster.of(name(0)).sent], ['left', 0, sent]);
  t.equal(b.whyGone(name(0)), 'left gracefully');
});

t.test('Membership: stores the tombstone of an unknown node but does not pass it on', async (t) => {
  const cluster = new TestCluster();
  const [a, b] = cluster.addAll(2);
  const ghost: MemberRecord = { ...b.self(), nodeId: 'ghost', boot: 99, state: 'dead' };
  a.merge([ghost]);
  t.ok(a.isTombstoned(ghost));
  t.notOk(names(a.records()).includes('ghost'));
  a.merge([{ ...ghost, nodeId: 'guest', boot: 98, state: 'left' }]);
  t.strictSame(cluster.of(name(0)).unknownDead, ['ghost'], 'only the death is reported, not the graceful leave');
});

t.test('Membership: limits the number of tombstones', async (t) => {
  const cluster = new TestCluster({ ...PROFILES.lan, tombstones: 10 });
  const a = cluster.add('a');
  for (let i = 0; i < 50; i++) {
    const record: MemberRecord = { ...a.self(), nodeId: name(i), boot: i + 1 };
    a.merge([record]);
    a.merge([{ ...record, state: 'dead', accuser: 'x' }]);
  }
  t.equal(a.tombstoneCount(), 10);
  t.notOk(a.member(name(39)));
  t.ok(a.member(name(40)));
});

t.test('Membership: confirmations shorten a suspicion, and each accuser counts once', async (t) => {
  for (const [accusers, isDead] of [
    [['x', 'x', 'x'], false],
    [['x', 'y', 'z'], true],
  ] as const) {
    const cluster = new TestCluster();
    const [a, b] = cluster.addAll(10);
    cluster.of(name(0)).silent = true;
    cluster.disconnect(0, 1);
    a.stop();
    for (const accuser of accusers) a.merge([{ ...b.self(), state: 'suspect', accuser }]);
    cluster.run(3900);
    t.equal(a.member(name(1))?.state, 'suspect');
    cluster.run(200);
    t.equal(a.member(name(1))?.state, isDead ? 'dead' : 'suspect');
  }
});

t.test('Membership: a restored session cancels the short timeout after a refused connection', async (t) => {
  for (const isBack of [true, false]) {
    const cluster = new TestCluster();
    const [a] = cluster.addAll(2);
    cluster.cut.add(`${name(0)}>${name(1)}`).add(`${name(1)}>${name(0)}`);
    a.linkLost(name(1), 'refused');
    if (isBack) a.linkRestored(name(1));
    cluster.run(600);
    t.equal(a.member(name(1))?.state, isBack ? 'suspect' : 'dead');
    a.stop();
    cluster.run(60_000);
    t.equal(a.member(name(1))?.state, isBack ? 'suspect' : 'dead', 'a stopped node declares no member dead');
  }
});

t.test('Membership: merges a pushed state and responds with its own', async (t) => {
  const cluster = new TestCluster();
  const [a, b] = [cluster.add('a'), cluster.add('b')];
  a.apiAt('api:1');
  b.merge([{ ...b.self(), nodeId: 'c', boot: 3 }]);
  b.received('a', { kind: 'state', reply: false, members: a.records() });
  t.equal(b.member('a')?.api, 'api:1');
  cluster.run(2);
  t.ok(a.member('c'));
});
