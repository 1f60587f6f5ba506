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
function createProber(...names: string[]) {
  const { time, host, clock, pass } = testClock();
  const linked = new Set(names);
  const sent: { to: string; frame: MembershipFrame }[] = [];
  const results: string[] = [];
  const random = { at: 0.5 };
  const health = new LocalHealth(500);
  const prober = new Prober(PROFILES.lan, health, {
    clock,
    random: { fraction: () => random.at, uint32: () => 0 },
    send: (to, frame) => linked.has(to) && sent.push({ to, frame }) > 0,
    others: () => names,
    isOther: (nodeId) => names.includes(nodeId),
    updates: () => [],
    reached: (nodeId) => void results.push(`${nodeId} reached`),
    unreached: (nodeId) => void results.push(`${nodeId} silent`),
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
  const takeResults = (): string[] => results.splice(0);
  return { prober, health, host, time, dice: random, names, linked, run, ack, takeResults: takeResults };
}

t.test('Prober: probes each member once per round', async (t) => {
  const { prober, run, ack, takeResults } = createProber('a', 'b', 'c');
  prober.start();
  t.strictSame(run(499), []);
  const order: string[] = [];
  for (let seq = 1; seq <= 6; seq++) {
    order.push(...run(seq === 1 ? 1 : 1000));
    ack(seq);
    ack(seq);
  }
  t.strictSame(new Set(order.slice(0, 3)), new Set(['a ping', 'b ping', 'c ping']));
  t.strictSame(new Set(order.slice(3)), new Set(['a ping', 'b ping', 'c ping']));
  t.equal(takeResults().length, 6, 'a duplicate ack is ignored');
  prober.stop();
  t.strictSame(run(5000), []);
});

t.test('Prober: probes an urgent member next, and adds a new member to the current round', async (t) => {
  const { prober, names, linked, run, ack } = createProber('a', 'b', 'c');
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
  t.strictSame(next(1), ['c ping']);
  t.strictSame(next(3), ['a ping', 'b ping', 'c ping']);
  const [first] = next(1);
  names.push('d');
  linked.add('d');
  prober.joined('d');
  t.strictSame([first, ...next(3)].sort(), ['a ping', 'b ping', 'c ping', 'd ping']);
});

t.test('Prober: probes indirectly after a timeout, and reports a failure if that also fails', async (t) => {
  const { prober, health, run, ack, takeResults } = createProber('a', 'b');
  prober.start();
  const [first] = run(500);
  const target = first[0];
  const helper = target === 'a' ? 'b' : 'a';
  t.strictSame(run(499), []);
  t.strictSame(run(1), [`${helper} pingRequest of ${target}`]);
  prober.received(helper, { kind: 'pingNack', seq: 1 });
  run(499);
  t.strictSame(takeResults(), []);
  run(1);
  t.strictSame(takeResults(), [`${target} silent`]);
  t.equal(health.multiplier, 1, 'a nack shows that this node is healthy');
  run(500);
  ack(2);
  t.equal(takeResults().length, 1);
  run(500);
  run(1000);
  t.equal(health.multiplier, 2, 'a missed nack raises the local health multiplier');
  t.equal(run(999).filter((text) => text.endsWith('ping')).length, 0, 'the probe interval doubles');
});

t.test(
  'Prober: ignores a probe that spans a local stall, and probes a member without a session indirectly',
  async (t) => {
    const { prober, health, host, time, linked, run, takeResults } = createProber('a', 'b');
    prober.start();
    run(500);
    host.stalledUntil = time.now + 1500;
    run(1500);
    t.strictSame(takeResults(), []);
    t.ok(health.multiplier > 1, 'a stall raises the local health multiplier');
    prober.stop();
    const other = createProber('a', 'b');
    other.linked.delete('a');
    other.prober.probeSoon('a');
    other.prober.start();
    t.strictSame(other.run(500), ['b pingRequest of a']);
    const late = createProber('a', 'b');
    late.linked.delete('a');
    late.prober.joined('a');
    late.prober.probeSoon('a');
    late.prober.start();
    t.strictSame(late.run(500), [], 'a new member is not probed during its grace period');
    late.run(7000);
    late.prober.probeSoon('a');
    t.notOk(late.run(1000).includes('b pingRequest of a'));
    late.prober.probeSoon('a');
    late.run(2000);
    late.prober.probeSoon('a');
    t.ok(late.run(1000).includes('b pingRequest of a'), 'the member is probed after its grace period');
    t.equal(linked.size, 2);
  },
);

t.test("Prober: a failed dial ends a new member's grace period", async (t) => {
  const { prober, linked, run } = createProber('a', 'b');
  linked.delete('a');
  prober.joined('a');
  prober.linkLost('a');
  prober.probeSoon('a');
  prober.start();
  t.strictSame(run(500), ['b pingRequest of a']);
});

t.test('Prober: repeats an unanswered ping when the link is restored', async (t) => {
  const { prober, linked, run, ack, takeResults } = createProber('a');
  linked.delete('a');
  prober.start();
  t.strictSame(run(500), []);
  linked.add('a');
  prober.linkRestored('a');
  t.strictSame(run(0), ['a ping']);
  ack(1);
  t.strictSame(run(1000), ['a ping']);
  t.strictSame(takeResults(), ['a reached']);
});

t.test('Prober: answers pings, performs indirect probes and sends a nack if the target does not respond', async (t) => {
  const { prober, linked, run, ack, takeResults } = createProber('a', 'b', 'c');
  prober.received('a', { kind: 'ping', seq: 7, updates: [] });
  t.strictSame(run(0), ['a pingAck']);
  const requestPing = (target: string): void =>
    prober.received('a', { kind: 'pingRequest', seq: 7, target, updates: [] });
  requestPing('b');
  t.strictSame(run(399), ['b ping']);
  t.strictSame(run(1), ['a pingNack']);
  ack(1, 'b');
  t.strictSame(run(0), []);
  requestPing('b');
  ack(2, 'b');
  t.strictSame(run(1000), ['b ping', 'a pingAck']);
  t.strictSame(takeResults(), [], 'an indirect probe for another member reports no local result');
  linked.delete('c');
  requestPing('c');
  t.strictSame(run(0), ['a pingNack']);
  requestPing('b');
  prober.stop();
  t.strictSame(run(1000), ['b ping']);
});

t.test(
  'Prober: skips members heard from within three intervals, and about six members probe a new suspect',
  async (t) => {
    const { prober, run, ack } = createProber('a');
    prober.start();
    run(0);
    prober.received('a', { kind: 'ping', seq: 1, updates: [] });
    t.strictSame(run(500), ['a pingAck']);
    t.strictSame(run(2999), []);
    t.strictSame(run(1), ['a ping']);
    ack(1, 'a');
    t.strictSame(run(2999), []);
    t.strictSame(run(1), ['a ping'], 'an ack also postpones the next probe');
    const names = Array.from({ length: 20 }, (_, i) => `n${i}`);
    const firstProbes = [0.29, 0.3].map((at) => {
      const all = createProber(...names);
      all.dice.at = at;
      all.prober.suspectedElsewhere('n7');
      all.prober.start();
      return all.run(500)[0];
    });
    t.equal(firstProbes[0], 'n7 ping');
    t.not(firstProbes[1], 'n7 ping');
  },
);
