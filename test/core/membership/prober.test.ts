/** Tests the prober step by step. membership.test.ts tests its effect on a mesh. */
import t from 'tap';
import type { MembershipFrame } from '../../../src/core/frames/index.js';
import { LocalHealth } from '../../../src/core/membership/local-health.js';
import { Prober } from '../../../src/core/membership/prober.js';
import { PROFILES } from '../../../src/core/membership/timing-profiles.js';
import { testClock } from '../test-clock.js';

/**
 * Creates a prober that probes one of `names` every second, starting at 500 ms. `linked` holds the members that have a
 * session.
 */
function probing(...names: string[]) {
  const { time, host, clock, pass } = testClock();
  const linked = new Set(names);
  const sent: { to: string; frame: MembershipFrame }[] = [];
  const found: string[] = [];
  const dice = { at: 0.5 };
  const health = new LocalHealth(500);
  const prober = new Prober(PROFILES.lan, health, {
    clock,
    random: { fraction: () => dice.at, uint32: () => 0 },
    send: (to, frame) => linked.has(to) && sent.push({ to, frame }) > 0,
    others: () => names,
    isOther: (nodeId) => names.includes(nodeId),
    news: () => [],
    reached: (nodeId) => void found.push(`${nodeId} reached`),
    unreached: (nodeId) => void found.push(`${nodeId} silent`),
  });
  const run = (ms: number): string[] => {
    pass(ms);
    return sent.splice(0).map(({ to, frame }) => {
      const target = frame.kind === 'pingRequest' ? ` of ${frame.target}` : '';
      return `${to} ${frame.kind}${target}`;
    });
  };
  /** Delivers an ack. By default it is indirect, so it does not count as direct contact with the member. */
  const ack = (seq: number, from = 'helper'): void => prober.received(from, { kind: 'pingAck', seq, updates: [] });
  const said = (): string[] => found.splice(0);
  return { prober, health, host, time, dice, names, linked, run, ack, said };
}

t.test('Prober: probes each member once per round', async (t) => {
  const { prober, run, ack, said } = probing('a', 'b', 'c');
  prober.start();
  t.same(run(499), []);
  const order: string[] = [];
  for (let seq = 1; seq <= 6; seq++) {
    order.push(...run(seq === 1 ? 1 : 1000));
    ack(seq);
    ack(seq);
  }
  t.same(new Set(order.slice(0, 3)), new Set(['a ping', 'b ping', 'c ping']));
  t.same(new Set(order.slice(3)), new Set(['a ping', 'b ping', 'c ping']));
  t.equal(said().length, 6, 'a duplicate ack is ignored');
  prober.stop();
  t.same(run(5000), []);
});

t.test('Prober: probes an urgent member next, and adds a new member to the current round', async (t) => {
  const { prober, names, linked, run, ack } = probing('a', 'b', 'c');
  let seq = 0;
  const next = (count: number): string[] => {
    const probed = Array.from({ length: count }, () => {
      const sent = run(seq === 0 ? 500 : 1000);
      ack(++seq);
      return sent.join();
    });
    return probed.sort();
  };
  prober.probeSoon('c');
  prober.start();
  t.same(next(1), ['c ping']);
  t.same(next(3), ['a ping', 'b ping', 'c ping']);
  const [first] = next(1);
  names.push('d');
  linked.add('d');
  prober.joined('d');
  t.same([first, ...next(3)].sort(), ['a ping', 'b ping', 'c ping', 'd ping']);
});

t.test('Prober: probes indirectly after a timeout, and reports a failure if that also fails', async (t) => {
  const { prober, health, run, ack, said } = probing('a', 'b');
  prober.start();
  const [first] = run(500);
  const target = first[0];
  const helper = target === 'a' ? 'b' : 'a';
  t.same(run(499), []);
  t.same(run(1), [`${helper} pingRequest of ${target}`]);
  prober.received(helper, { kind: 'pingNack', seq: 1 });
  run(499);
  t.same(said(), []);
  run(1);
  t.same(said(), [`${target} silent`]);
  t.equal(health.stretch, 1, 'a nack shows that this node is healthy');
  run(500);
  ack(2);
  t.equal(said().length, 1);
  run(500);
  run(1000);
  t.equal(health.stretch, 2, 'a missed nack raises the local health multiplier');
  t.equal(run(999).filter((text) => text.endsWith('ping')).length, 0, 'the probe interval doubles');
});

t.test(
  'Prober: ignores a probe that spans a local stall, and probes a member without a session indirectly',
  async (t) => {
    const { prober, health, host, time, linked, run, said } = probing('a', 'b');
    prober.start();
    run(500);
    host.stalledUntil = time.now + 1500;
    run(1500);
    t.same(said(), []);
    t.ok(health.stretch > 1, 'a stall raises the local health multiplier');
    prober.stop();
    const other = probing('a', 'b');
    other.linked.delete('a');
    other.prober.probeSoon('a');
    other.prober.start();
    t.same(other.run(500), ['b pingRequest of a']);
    const late = probing('a', 'b');
    late.linked.delete('a');
    late.prober.joined('a');
    late.prober.probeSoon('a');
    late.prober.start();
    t.same(late.run(500), [], 'a new member is not probed during its grace period');
    late.run(2000);
    late.prober.probeSoon('a');
    late.run(1000);
    late.prober.probeSoon('a');
    t.ok(late.run(1000).includes('b pingRequest of a'), 'the member is probed after its grace period');
    t.equal(linked.size, 2);
  },
);

t.test(
  'Prober: repeats an unanswered ping when the link is restored',
  async (t) => {
    const { prober, linked, run, ack, said } = probing('a');
    linked.delete('a');
    prober.start();
    t.same(run(500), []);
    linked.add('a');
    prober.linkRestored('a');
    t.same(run(0), ['a ping']);
    ack(1);
    t.same(run(1000), ['a ping']);
    t.same(said(), ['a reached']);
  },
);

t.test('Prober: answers pings, performs indirect probes and sends a nack if the target does not respond', async (t) => {
  const { prober, linked, run, ack, said } = probing('a', 'b', 'c');
  prober.received('a', { kind: 'ping', seq: 7, updates: [] });
  t.same(run(0), ['a pingAck']);
  const ask = (target: string): void => prober.received('a', { kind: 'pingRequest', seq: 7, target, updates: [] });
  ask('b');
  t.same(run(399), ['b ping']);
  t.same(run(1), ['a pingNack']);
  ack(1, 'b');
  t.same(run(0), []);
  ask('b');
  ack(2, 'b');
  t.same(run(1000), ['b ping', 'a pingAck']);
  t.same(said(), [], 'an indirect probe for another member reports no local result');
  linked.delete('c');
  ask('c');
  t.same(run(0), ['a pingNack']);
  ask('b');
  prober.stop();
  t.same(run(1000), ['b ping']);
});

t.test(
  'Prober: skips members heard from within three intervals, and about six members probe a new suspect',
  async (t) => {
    const { prober, run, ack } = probing('a');
    prober.start();
    run(0);
    prober.received('a', { kind: 'ping', seq: 1, updates: [] });
    t.same(run(500), ['a pingAck']);
    t.same(run(2999), []);
    t.same(run(1), ['a ping']);
    ack(1, 'a');
    t.same(run(2999), []);
    t.same(run(1), ['a ping'], 'an ack also postpones the next probe');
    const names = Array.from({ length: 20 }, (_, i) => `n${i}`);
    const looks = [0.29, 0.3].map((at) => {
      const all = probing(...names);
      all.dice.at = at;
      all.prober.suspectedElsewhere('n7');
      all.prober.start();
      return all.run(500)[0];
    });
    t.equal(looks[0], 'n7 ping');
    t.not(looks[1], 'n7 ping');
  },
);
