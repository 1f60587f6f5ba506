/** Tests when a node may become ready or bootstrap a mesh. Concurrent joins are tested in the simulator. */
import t from 'tap';
import { JoinGate, type JoinGateLimits } from '../../../src/core/membership/join-gate.js';
import type { DialEnd } from '../../../src/core/ports.js';

const LIMITS: JoinGateLimits = { seedsRefusedMs: 2000, seedsUnreachableMs: 10_000, watchMs: 250, beginAlone: 'auto' };

interface MetPeer {
  nodeId: string;
  record: { address: string; role: 'full' | 'leaving' };
  session: { peerReady: boolean } | null;
  acked: string;
}

/**
 * Creates the gate of a node at `me:1` with the given seeds. `pass` advances the clock in steps, and `meet` adds a
 * peer.
 */
function createGate(addresses: string[], limits: Partial<JoinGateLimits> = {}) {
  let now = 0;
  const peers = { inView: [] as MetPeer[], digest: 'd', isViewAcked: () => true };
  const problems: string[] = [];
  const events: string[] = [];
  const gate = new JoinGate(
    {
      peers,
      seeds: { count: addresses.length, addresses: () => addresses, problems: () => problems },
      clock: { now: () => now, after: () => () => {}, defer: () => {} },
      selfAddress: 'me:1',
      failureAt: (address) => (address === 'dead:1' ? 'refused' : null),
      reannounceView: () => void events.push(`asked again at ${now}`),
    },
    { ...LIMITS, ...limits },
  );
  const pass = (ms: number, step = 250): void => {
    for (const end = now + ms; now < end;) {
      now += step;
      gate.tick();
    }
  };
  const meet = (nodeId: string, more: Partial<MetPeer> = {}): MetPeer => {
    const record = { address: `${nodeId}:1`, role: 'leaving' } as const;
    const peer = { nodeId, record, session: { peerReady: false }, acked: 'd', ...more };
    peers.inView.push(peer);
    return peer;
  };
  const ended = (end: DialEnd, ...of: string[]): void => {
    for (const address of of) gate.dialEnded(address, end, '');
  };
  return { gate, peers, problems, did: events, pass, meet, ended };
}

t.test('JoinGate: a node without seeds may bootstrap as soon as it is started', async (t) => {
  const { gate } = createGate([]);
  t.match(gate.reasons(), [/is starting/]);
  t.notOk(gate.mayOpen());
  gate.start();
  t.strictSame(gate.reasons(), []);
  t.ok(gate.mayOpen());
});

t.test(
  'JoinGate: a node bootstraps after every seed has refused connections for seedsRefusedMs or is the node itself',
  async (t) => {
    const { gate, pass, ended } = createGate(['a:1', 'me:1']);
    gate.start();
    t.strictSame(gate.reasons(), ['seed a:1 has not responded yet', 'seed me:1 has not responded yet']);
    ended('refused', 'a:1');
    gate.dialEnded('me:1', 'self', 'the node connected to itself');
    pass(1750);
    t.strictSame(gate.reasons(), [
      'seed a:1 refused the connection; retrying',
      'seed me:1 is this node; waiting for other nodes',
    ]);
    t.ok(gate.needs('a:1'));
    t.notOk(gate.needs('me:1'), "the node's own address is not dialed again");
    t.notOk(gate.needs('b:1'), 'an address that is not a seed is not needed');
    ended('refused', 'a:1');
    pass(250);
    t.ok(gate.mayOpen(), 'a repeated refusal does not restart the wait');
    ended('unreachable', 'a:1');
    t.notOk(gate.mayOpen());
    ended('refused', 'a:1');
    t.notOk(gate.mayOpen(), 'another result restarts the wait');
  },
);

t.test(
  'JoinGate: does not count a stall as waiting time, and counts at most half of the time while ticks are late',
  async (t) => {
    const waiting = () => {
      const all = createGate(['a:1']);
      all.gate.start();
      all.ended('refused', 'a:1');
      return all;
    };
    const { gate, pass } = waiting();
    pass(10_000, 10_000);
    t.notOk(gate.mayOpen());
    pass(2000, 400);
    t.ok(gate.mayOpen());
    const busy = waiting();
    busy.pass(4000, 500);
    t.notOk(busy.gate.mayOpen());
    busy.pass(500, 500);
    t.ok(busy.gate.mayOpen());
  },
);

t.test('JoinGate: an unreachable seed prevents bootstrapping unless cluster.bootstrap is always', async (t) => {
  for (const beginAlone of ['auto', 'always', 'never'] as const) {
    const { gate, problems, pass, ended } = createGate(['a:1'], { beginAlone });
    gate.start();
    ended('unreachable', 'a:1');
    problems.push('seed b cannot be resolved');
    pass(9750);
    t.notOk(gate.mayOpen());
    pass(250);
    t.equal(gate.mayOpen(), beginAlone === 'always');
    if (beginAlone === 'never') t.match(gate.reasons()[0], /no other node has been found yet/);
    ended('denied', 'a:1');
    t.match(gate.reasons().at(beginAlone === 'never' ? 1 : 0), /seed a:1 rejected this node: see the log/);
  }
});

t.test(
  "JoinGate: after finding a ready node, waits for every seed and for every member's acknowledgement",
  async (t) => {
    const { gate, meet, ended } = createGate(['a:1', 'b:1', 'c:1']);
    gate.start();
    const a = meet('a', { session: { peerReady: true }, acked: 'before' });
    meet('b', { session: null });
    meet('dead', { session: null });
    t.ok(gate.knowsMesh());
    t.notOk(gate.needs('c:1'), 'seeds are not redialed once the mesh is found');
    t.strictSame(gate.reasons()[0], 'no response from seed c:1 yet');
    ended('refused', 'c:1');
    const reasons = gate.reasons();
    t.equal(reasons[0], 'member a has not confirmed the list of members yet');
    t.equal(reasons[1], 'not connected to member b at b:1 yet');
    t.match(reasons[2], /^not connected to member dead: cannot connect to dead:1 \(refused\), and .* at me:1;/);
    a.acked = 'd';
    t.equal(gate.reasons().length, 2);
  },
);

t.test(
  'JoinGate: if all nodes are joining, waits for an existing mesh and then announces the view again',
  async (t) => {
    for (const [end, ms] of [
      ['redirect', 2000],
      ['unreachable', 10_000],
    ] as const) {
      const { gate, peers, did: events, pass, meet, ended } = createGate(['a:1', 'b:1']);
      gate.start();
      meet('a');
      ended(end, 'b:1');
      t.notOk(gate.knowsMesh());
      t.strictSame(gate.reasons(), ['all known nodes are also starting; they will form a cluster together shortly']);
      pass(ms - 250);
      t.strictSame(events, []);
      peers.isViewAcked = () => false;
      pass(250);
      t.strictSame(events, [], 'the view is not announced again while an acknowledgement is missing');
      peers.isViewAcked = () => true;
      pass(1000);
      t.strictSame(events, [`asked again at ${ms + 250}`], 'the view is announced again only once');
      t.ok(gate.mayOpen());
    }
  },
);

t.test('JoinGate: joining nodes do not bootstrap while a seed rejects this node or cannot be resolved', async (t) => {
  const { gate, did: events, problems, pass, meet, ended } = createGate(['a:1', 'b:1']);
  gate.start();
  meet('a');
  ended('denied', 'b:1');
  pass(20_000);
  t.strictSame([gate.reasons(), events], [['seed b:1 rejected this node: see the log'], []]);
  ended('refused', 'b:1');
  problems.push('seed c cannot be resolved');
  pass(1000);
  t.strictSame([gate.reasons(), events], [['seed c cannot be resolved'], []]);
  problems.length = 0;
  pass(250);
  t.equal(events.length, 1);
  t.strictSame(gate.reasons(), []);
});

t.test('JoinGate: a node may become an owner once every member has acknowledged any of its views', async (t) => {
  const { gate, meet } = createGate(['a:1']);
  gate.start();
  meet('a', { session: { peerReady: true } });
  const b = meet('b', { acked: '' });
  t.notOk(gate.mayOwn());
  b.acked = 'earlier';
  t.strictSame([gate.mayOwn(), gate.mayOpen()], [true, false]);
});

t.test('JoinGate: joining nodes stop waiting when an owner acknowledges the current view', async (t) => {
  const { gate, meet } = createGate(['a:1']);
  gate.start();
  const a = meet('a');
  t.strictSame(
    [gate.mayOwn(), gate.reasons()],
    [false, ['all known nodes are also starting; they will form a cluster together shortly']],
  );
  Object.assign(a, { record: { address: 'a:1', role: 'full' }, acked: 'earlier' });
  t.notOk(gate.mayOwn(), 'an earlier acknowledgement may predate members that the owner found');
  a.acked = 'd';
  t.strictSame([gate.mayOwn(), gate.reasons()], [true, []]);
});
