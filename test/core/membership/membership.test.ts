import t from 'tap';
import type { MemberRecord } from '../../../src/core/frames/index.js';
import { PROFILES } from '../../../src/core/membership/timing-profiles.js';
import { Flock, name } from './flock.js';

const names = (members: readonly MemberRecord[]): string[] => members.map((member) => member.nodeId);

t.test('Membership: adds gossiped members to the view and reports one change per event-loop iteration', async (t) => {
  const flock = new Flock();
  const a = flock.add('a');
  const records = ['b', 'c', 'd'].map((id) => flock.add(id).self());
  for (const record of records) a.merge([record]);
  t.same(names(flock.viewOf(a).members), ['a'], 'the view does not change within the iteration');
  const before = flock.viewOf(a).digest;
  flock.endTurn();
  t.same(names(flock.viewOf(a).members), ['a', 'b', 'c', 'd']);
  t.not(flock.viewOf(a).digest, before);
  const [change, ...more] = flock.of('a').changes;
  t.same(more, []);
  t.same(names(change.joined), ['b', 'c', 'd']);
  t.equal(change.view.digest, flock.viewOf(a).digest);
  t.equal(a.memberByBoot(records[1].boot)?.nodeId, 'c');
});

t.test('Membership: gossip spreads updates until all views have the same digest', async (t) => {
  const flock = new Flock();
  for (let i = 0; i < 12; i++) flock.add(name(i));
  for (let i = 1; i < 12; i++) flock.meet(name(0), name(i));
  flock.run(3000);
  const digests = new Set([...flock.birds.values()].map(({ membership }) => flock.viewOf(membership).digest));
  t.equal(digests.size, 1);
  t.equal(flock.viewOf(flock.of(name(7)).membership).members.length, 12);
});

t.test('Membership: a role change alters the digest, but a suspicion does not', async (t) => {
  const flock = new Flock();
  const [a, b] = flock.addAll(3);
  t.ok(b.turnInto('full'), 'the role changes for a joining member');
  t.notOk(b.turnInto('full'));
  a.merge([b.self()]);
  flock.endTurn();
  const digest = flock.viewOf(a).digest;
  t.same(flock.viewOf(a).ring.owners('c'), [name(1)], 'joining members own no channels');
  a.merge([{ ...b.self(), state: 'suspect', accuser: name(2) }]);
  flock.endTurn();
  t.equal(flock.viewOf(a).digest, digest);
  t.equal(a.member(name(1))?.state, 'suspect');
  a.merge([{ ...b.self(), incarnation: 2, role: 'leaving' }]);
  flock.endTurn();
  t.not(flock.viewOf(a).digest, digest);
  t.equal(flock.viewOf(a).members.length, 3, 'a leaving member stays in the view');
  t.notOk(flock.viewOf(a).ring.owners('c').includes(name(1)), 'a leaving member owns no channels');
});

t.test('Membership: a suspect refutes the suspicion with a higher incarnation', async (t) => {
  const flock = new Flock();
  const [a, b, c] = flock.addAll(3);
  a.merge([{ ...b.self(), state: 'suspect', accuser: name(2) }]);
  flock.run(3000);
  t.equal(b.self().incarnation, 1);
  t.equal(flock.of(name(0)).counters.get('suspicions_total'), 1);
  t.equal(flock.of(name(1)).counters.get('refutations_total suspicion'), 1);
  for (const membership of [a, b, c]) t.equal(membership.member(name(1))?.state, 'alive');
  t.same(
    flock.of(name(0)).changes.flatMap((change) => change.gone),
    [],
  );
});

t.test('Membership: a node resends its refutation to a member that gossips an outdated suspicion', async (t) => {
  const flock = new Flock();
  const [a, b] = flock.addAll(2);
  const suspected: MemberRecord = { ...b.self(), state: 'suspect', accuser: name(0) };
  b.merge([suspected]);
  flock.run(5000);
  const late = flock.add('late');
  late.merge([a.self(), suspected]);
  b.received('late', { kind: 'gossip', updates: [suspected] });
  flock.run(10);
  t.equal(late.member(name(1))?.incarnation, 1);
});

t.test('Membership: a dead member can return only with the next generation', async (t) => {
  const flock = new Flock();
  const [a, b] = flock.addAll(3);
  flock.part(0, 1);
  const identity = b.self();
  a.merge([{ ...identity, state: 'dead', accuser: name(2) }]);
  flock.endTurn();
  t.same(names(flock.viewOf(a).members), [name(0), name(2)]);
  t.ok(a.isTombstoned(identity));
  a.merge([{ ...identity, incarnation: 7 }]);
  flock.endTurn();
  t.same(names(flock.viewOf(a).members), [name(0), name(2)], 'a higher incarnation does not override a death');

  b.accused(identity);
  t.equal(b.self().gen, 1);
  b.accused(identity);
  t.equal(b.self().gen, 1, 'a second accusation of the same identity is ignored');
  t.notOk(a.isTombstoned(b.self()));
  a.merge([b.self()]);
  flock.endTurn();
  t.same(names(flock.viewOf(a).members), [name(0), name(1), name(2)]);
  t.ok(a.isTombstoned(identity), 'the old identity is still rejected');
  t.equal(a.tombstoneCount(), 0);
  t.equal(flock.of(name(1)).counters.get('refutations_total death'), 1);
  t.equal(a.candidates().length, 0);
});

t.test('Membership: keeps a connected member that another node declared dead, and lets it refute the death', async (t) => {
  const flock = new Flock();
  const [a, b] = flock.addAll(3);
  a.merge([{ ...b.self(), state: 'dead', accuser: name(2) }]);
  flock.endTurn();
  t.same(names(flock.viewOf(a).members), [name(0), name(1), name(2)]);
  flock.run(1000);
  t.equal(b.self().gen, 1);
  t.equal(a.member(name(1))?.gen, 1);
  t.same(
    flock.of(name(0)).changes.flatMap(({ gone }) => gone.map(({ how }) => how)),
    ['replaced'],
  );

  flock.of(name(1)).silent = true;
  flock.run(PROFILES.lan.probeIntervalMs * 5);
  t.equal(a.member(name(1))?.state, 'suspect');
  a.merge([{ ...b.self(), state: 'dead', accuser: name(2) }]);
  t.equal(a.member(name(1))?.state, 'dead', 'the death of a suspect is accepted');
});

t.test('Membership: probes a member immediately when it is reported dead, even in a large mesh', async (t) => {
  const flock = new Flock();
  const [a, b] = flock.addAll(100);
  flock.of(name(1)).silent = true;
  a.merge([{ ...b.self(), state: 'dead', accuser: name(2) }]);
  flock.run(PROFILES.lan.probeIntervalMs * 2);
  t.match(a.member(name(1)), { state: 'suspect', accuser: name(0) });
});

t.test('Membership: a node refutes its own death with the next generation', async (t) => {
  const flock = new Flock();
  const [a, b, c] = flock.addAll(4);
  c.merge([{ ...a.self(), state: 'dead', accuser: name(3) }]);
  flock.run(5000);
  t.equal(a.self().gen, 1);
  t.equal(new Set([a, b, c].map((membership) => flock.viewOf(membership).digest)).size, 1);
  const replaced = flock.of(name(1)).changes.flatMap((change) => change.gone.map(({ how }) => how));
  t.ok(replaced.includes('dead') || replaced.includes('replaced'), 'the old identity was removed from the view');
});

t.test(
  'Membership: no generation or incarnation value can lock out a member or its restarted process',
  async (t) => {
    for (const count of [2 ** 20, 2 ** 50, 2 ** 52 - 1, Number.MAX_SAFE_INTEGER, 2 ** 63, 2 ** 64]) {
      const flock = new Flock(PROFILES.local);
      const [a, b] = flock.addAll(3);
      const isBack = (what: string): void => {
        for (let round = 0; round < 5; round++) {
          flock.meet(name(1), name(0));
          flock.meet(name(1), name(2));
          flock.run(1000);
        }
        const own = flock.of(name(1)).membership.self();
        t.same(a.member(name(1)), own, `${what}, ${count}`);
        t.equal(flock.viewOf(a).members.length, 3, `${what}, ${count}`);
      };
      a.merge([{ ...b.self(), state: 'suspect', incarnation: count, accuser: name(2) }]);
      isBack('suspected');
      a.merge([{ ...b.self(), state: 'dead', gen: count, accuser: name(2) }]);
      isBack('dead');
      a.merge([{ ...b.self(), state: 'dead', gen: count, boot: 9, accuser: name(2) }]);
      isBack('an earlier process');
      flock.kill(name(1), true);
      flock.run(10_000);
      flock.add(name(1), 5);
      flock.of(name(1)).ready = false;
      isBack('started again');
    }
  },
);

t.test('Membership: a restarted process replaces its predecessor regardless of its instance ID', async (t) => {
  for (const [old, fresh] of [
    [5, 9],
    [9, 5],
  ]) {
    const flock = new Flock();
    const a = flock.add('a', 1);
    flock.add('b', old);
    flock.add('c', 2);
    flock.meet('a', 'b');
    flock.meet('a', 'c');
    flock.run(1000);
    flock.kill('b', false);
    const b = flock.add('b', fresh);
    flock.meet('a', 'b');
    flock.run(3000);
    t.equal(a.member('b')?.boot, fresh, `${old}, then ${fresh}`);
    t.equal(a.member('b')?.state, 'alive');
    t.equal(a.memberByBoot(old), undefined);
    t.same(
      flock.of('c').changes.flatMap((change) => change.gone.map(({ how }) => how)),
      ['replaced'],
    );
    t.equal(new Set([a, b, flock.of('c').membership].map((m) => flock.viewOf(m).digest)).size, 1);
  }
});

t.test('Membership: all nodes remove a killed process within one second if its host refuses connections', async (t) => {
  for (const count of [2, 3, 10]) {
    const flock = new Flock();
    flock.addAll(count);
    flock.run(5000);
    flock.kill(name(1), true);
    flock.run(950);
    for (const [id, { membership }] of flock.birds) {
      t.equal(flock.viewOf(membership).members.length, count - 1, `${id} of ${count}`);
    }
    const whys = [...flock.birds.values()].map(({ membership }) => membership.whyGone(name(1)));
    t.ok(whys.includes('its process is gone, nobody listens at its address'), `one of ${count} nodes reports the refused connection`);
  }
});

t.test('Membership: refused connections from one node do not remove a member that others can reach', async (t) => {
  const flock = new Flock();
  const [a] = flock.addAll(5);
  flock.noSession.add(`${name(0)}>${name(1)}`);
  flock.noSession.add(`${name(1)}>${name(0)}`);
  for (let i = 0; i < 60; i++) {
    a.linkLost(name(1), 'refused');
    flock.run(1000);
  }
  for (const { changes } of flock.birds.values())
    t.same(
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
  t.test(`Membership: removes an unresponsive host from a mesh of ${count} within ${limitMs} ms in profile ${profile}`, async (t) => {
    for (let seed = 1; seed <= 30; seed++) {
      const flock = new Flock(PROFILES[profile], seed);
      flock.addAll(count);
      flock.run(20_000 + 37 * seed);
      flock.of(name(1)).silent = true;
      flock.run(limitMs);
      for (const [id, { membership }] of flock.birds) {
        if (id !== name(1)) t.notOk(names(flock.viewOf(membership).members).includes(name(1)), `${id}, seed ${seed}`);
      }
    }
  });
}

t.test('Membership: declares no member dead in an idle mesh with high latency', async (t) => {
  const flock = new Flock();
  flock.latencyMs = 100;
  flock.addAll(10);
  flock.run(300_000);
  for (const { changes } of flock.birds.values())
    t.same(
      changes.flatMap((change) => change.gone),
      [],
    );
});

t.test('Membership: sends about one probe per pair every three intervals in a small mesh', async (t) => {
  for (const [count, pairs] of [
    [2, 1],
    [3, 3],
  ]) {
    const flock = new Flock(PROFILES.lan);
    flock.addAll(count);
    flock.run(20_000);
    const sent = (): number => [...flock.birds.values()].reduce((sum, bird) => sum + bird.sent, 0);
    const before = sent();
    flock.run(300_000);
    const tables = 2 * 10 * count;
    const probes = (sent() - before - tables) / 2;
    t.ok(probes <= pairs * 100 * 1.1, `${probes} probes in 300 intervals with ${count} members`);
  }
});

t.test('Membership: indirect probes keep two members alive that cannot reach each other', async (t) => {
  const flock = new Flock();
  flock.addAll(4);
  flock.noSession.add(`${name(0)}>${name(1)}`);
  flock.noSession.add(`${name(1)}>${name(0)}`);
  flock.run(120_000);
  for (const { changes } of flock.birds.values())
    t.same(
      changes.flatMap((change) => change.gone),
      [],
    );
});

t.test('Membership: declares a member dead if it can receive but not send', async (t) => {
  const flock = new Flock();
  flock.addAll(4);
  for (let i = 1; i < 4; i++) flock.cut.add(`${name(0)}>${name(i)}`);
  flock.run(15_000);
  t.same(names(flock.viewOf(flock.of(name(2)).membership).members), [name(1), name(2), name(3)]);
});

t.test('Membership: declares no member dead after the local process was paused', async (t) => {
  const flock = new Flock();
  const [a] = flock.addAll(3);
  a.merge([{ ...flock.of(name(1)).membership.self(), state: 'suspect', accuser: name(2) }]);
  flock.run(10);
  flock.stall(60_000);
  flock.run(2000);
  t.same(
    flock.of(name(0)).changes.flatMap((change) => change.gone),
    [],
  );
});

t.test('Membership: a graceful leave changes the role to leaving and then the state to left', async (t) => {
  const flock = new Flock();
  const [a, b] = flock.addAll(5);
  b.turnInto('full');
  flock.run(2000);
  t.equal(a.member(name(1))?.role, 'full');
  b.turnInto('leaving');
  flock.run(2000);
  t.equal(a.member(name(1))?.role, 'leaving');
  t.ok(names(flock.viewOf(a).members).includes(name(1)));
  b.left();
  flock.run(10);
  for (const [id, { membership, changes }] of flock.birds) {
    if (id === name(1)) continue;
    t.notOk(names(flock.viewOf(membership).members).includes(name(1)));
    t.same(
      changes.at(-1)?.gone.map(({ how }) => how),
      ['left'],
    );
  }
  t.same(a.candidates(), [], 'a member that left is not dialed again');
});

t.test(
  'Membership: reports a member that refutes its death as returned, and ignores failed probes of its old generation',
  async (t) => {
    for (let ms = 50; ms < 3000; ms += 50) {
      const flock = new Flock(PROFILES.lan, ms);
      const [a, b] = flock.addAll(2);
      flock.of(name(1)).silent = true;
      flock.run(ms);
      flock.of(name(1)).silent = false;
      flock.part(0, 1);
      a.merge([{ ...b.self(), state: 'dead', accuser: name(0) }]);
      flock.endTurn();
      flock.noSession.clear();
      b.accused();
      a.merge([b.self()]);
      flock.run(500);
      t.ok(flock.of(name(0)).changes.at(-1)?.returned.has(name(1)));
      t.equal(a.member(name(1))?.state, 'alive', `after ${ms} ms`);
    }
  },
);

t.test('Membership: reconnect candidates are dead members and seeds, except the addresses of live members', async (t) => {
  const flock = new Flock();
  const [a, b] = flock.addAll(3);
  flock.part(0, 1);
  a.merge([{ ...b.self(), state: 'dead', accuser: name(2) }]);
  t.same(a.candidates(['n-000:6788', 'n-002:6788', 'seed:1', 'n-001:6788']), ['seed:1', 'n-001:6788']);
});

t.test('Membership: all views converge after a partition heals', async (t) => {
  for (let seed = 1; seed <= 20; seed++) {
    const flock = new Flock(PROFILES.local, seed);
    flock.addAll(6);
    const left = [0, 1, 2].map(name);
    const right = [3, 4, 5].map(name);
    for (const a of left) for (const b of right) flock.noSession.add(`${a}>${b}`).add(`${b}>${a}`);
    flock.run(10_000);
    t.same(names(flock.viewOf(flock.of(left[0]).membership).members), left);
    t.same(names(flock.viewOf(flock.of(right[0]).membership).members), right);
    const candidates = flock.of(left[0]).membership.candidates();
    t.same(
      candidates.sort(),
      right.map((id) => `${id}:6788`),
    );
    flock.noSession.clear();
    // As in a real mesh, each node periodically dials one lost member. Push/pull repairs any missed updates.
    for (let round = 0; round < 30; round++) {
      for (const [id, { membership }] of flock.birds) {
        for (const address of membership.candidates().slice(0, 1)) flock.meet(id, address.split(':')[0]);
      }
      flock.run(1000);
    }
    const views = [...flock.birds.values()].map(({ membership }) => flock.viewOf(membership));
    t.equal(new Set(views.map(({ digest }) => digest)).size, 1, `seed ${seed}`);
    t.equal(views[0].members.length, 6);
  }
});

t.test('Membership: recordsSince() returns the changed records, or all records for a count of 0', async (t) => {
  const flock = new Flock();
  const [a, b] = flock.addAll(4);
  const count = a.changeCount();
  t.same(a.recordsSince(count), []);
  t.equal(a.recordsSince(0).length, 4);
  flock.part(0, 1);
  a.merge([{ ...b.self(), state: 'dead', accuser: name(2) }]);
  t.same(names(a.recordsSince(count)), [name(1)]);
  const later = a.changeCount();
  for (const id of ['x', 'y']) {
    t.equal(a.recordsSince(later).length, id === 'x' ? 0 : 1);
    a.merge([{ ...b.self(), nodeId: id, boot: 9 }]);
  }
  t.same(names(a.recordsSince(later)), ['x', 'y']);
  t.same(names(a.recordsSince(count)), [name(1), 'x', 'y']);
});

t.test('Membership: a joining node starts 1,000 generations above its predecessor and ignores older records', async (t) => {
  const flock = new Flock();
  const a = flock.add('a', 5);
  flock.of('a').ready = false;
  const earlier: MemberRecord = { ...a.self(), boot: 9, gen: 3, state: 'dead' };
  a.merge([earlier]);
  t.equal(a.self().gen, 1003);
  a.merge([
    { ...earlier, gen: 2 },
    { ...earlier, gen: 3, state: 'alive' },
  ]);
  t.equal(a.self().gen, 1003);
});

t.test(
  'Membership: a ready node is replaced only by an overriding live process at another address',
  async (t) => {
    const flock = new Flock();
    const a = flock.add('a', 5);
    const other: MemberRecord = { ...a.self(), boot: 4, address: 'elsewhere:1' };
    a.merge([other]);
    t.same([a.self().gen, flock.of('a').successors], [0, []], 'a record with lower precedence is ignored');
    a.merge([{ ...other, boot: 6 }]);
    t.same([a.self().gen, flock.of('a').successors], [0, ['elsewhere:1']]);
    a.merge([{ ...other, boot: 6, state: 'dead' }]);
    t.equal(a.self().gen, 1000, 'a dead process is superseded');
    a.merge([{ ...a.self(), boot: 7, gen: 1001 }]);
    t.equal(a.self().gen, 2001, 'a process at this node\'s own address is superseded');
    t.equal(flock.of('a').successors.length, 1);
  },
);

t.test('Membership: admits a node ID\'s current identity, its next generation, and a new process 1,000 generations higher', async (t) => {
  const flock = new Flock();
  const a = flock.add('a');
  const b: MemberRecord = { ...a.self(), nodeId: 'b', boot: 5, gen: 2 };
  t.notOk(a.isTombstoned(b), 'an unknown node ID is admitted');
  a.merge([b]);
  const isClosed = (boot: number, gen: number): boolean => a.isTombstoned({ nodeId: 'b', boot, gen });
  t.same(
    [isClosed(5, 1), isClosed(5, 2), isClosed(5, 3), isClosed(6, 1001), isClosed(6, 1002)],
    [true, false, false, true, false],
  );
});

t.test('Membership: notifies a suspect when its session is restored, so that it refutes immediately', async (t) => {
  const flock = new Flock();
  const [a, b] = flock.addAll(3);
  flock.run(20_000);
  a.merge([{ ...b.self(), state: 'suspect', accuser: name(2) }]);
  a.linkRestored(name(1));
  a.linkRestored(name(2));
  flock.run(5);
  t.equal(b.self().incarnation, 1);
  t.equal(flock.of(name(2)).membership.self().incarnation, 0);
});

t.test('Membership: a node that has left sends nothing and refutes nothing', async (t) => {
  const flock = new Flock();
  const [a, b] = flock.addAll(2);
  a.left();
  const { sent } = flock.of(name(0));
  a.left();
  a.accused();
  a.merge([{ ...a.self(), state: 'dead', gen: 4 }]);
  a.received(name(1), { kind: 'gossip', updates: [{ ...a.self(), state: 'suspect' }] });
  flock.run(60_000);
  t.same([a.self().state, a.self().gen, flock.of(name(0)).sent], ['left', 0, sent]);
  t.equal(b.whyGone(name(0)), 'it said goodbye');
});

t.test('Membership: stores the tombstone of an unknown node but does not pass it on', async (t) => {
  const flock = new Flock();
  const [a, b] = flock.addAll(2);
  const ghost: MemberRecord = { ...b.self(), nodeId: 'ghost', boot: 99, state: 'dead' };
  a.merge([ghost]);
  t.ok(a.isTombstoned(ghost));
  t.notOk(names(a.records()).includes('ghost'));
  a.merge([{ ...ghost, nodeId: 'guest', boot: 98, state: 'left' }]);
  t.same(flock.of(name(0)).strangers, ['ghost'], 'only the death is reported, not the graceful leave');
});

t.test('Membership: limits the number of tombstones', async (t) => {
  const flock = new Flock({ ...PROFILES.lan, tombstones: 10 });
  const a = flock.add('a');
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
    const flock = new Flock();
    const [a, b] = flock.addAll(10);
    flock.of(name(0)).silent = true;
    flock.part(0, 1);
    a.stop();
    for (const accuser of accusers) a.merge([{ ...b.self(), state: 'suspect', accuser }]);
    flock.run(3900);
    t.equal(a.member(name(1))?.state, 'suspect');
    flock.run(200);
    t.equal(a.member(name(1))?.state, isDead ? 'dead' : 'suspect');
  }
});

t.test('Membership: a restored session cancels the short timeout after a refused connection', async (t) => {
  for (const isBack of [true, false]) {
    const flock = new Flock();
    const [a] = flock.addAll(2);
    flock.cut.add(`${name(0)}>${name(1)}`).add(`${name(1)}>${name(0)}`);
    a.linkLost(name(1), 'refused');
    if (isBack) a.linkRestored(name(1));
    flock.run(600);
    t.equal(a.member(name(1))?.state, isBack ? 'suspect' : 'dead');
    a.stop();
    flock.run(60_000);
    t.equal(a.member(name(1))?.state, isBack ? 'suspect' : 'dead', 'a stopped node declares no member dead');
  }
});

t.test('Membership: merges a pushed state and responds with its own', async (t) => {
  const flock = new Flock();
  const [a, b] = [flock.add('a'), flock.add('b')];
  a.apiAt('api:1');
  b.merge([{ ...b.self(), nodeId: 'c', boot: 3 }]);
  b.received('a', { kind: 'state', reply: false, members: a.records() });
  t.equal(b.member('a')?.api, 'api:1');
  flock.run(2);
  t.ok(a.member('c'));
});
