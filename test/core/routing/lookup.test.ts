/** Tests Lookups with stub owners. mesh-lookup.test.ts and the simulator cover it in a cluster. */
import t from 'tap';
import type { Frame, LookupAnswer } from '../../../src/core/frames/index.js';
import type { Peer } from '../../../src/core/peers/peer.js';
import type { PeerTable } from '../../../src/core/peers/peer-table.js';
import { PublishTracker } from '../../../src/core/peers/publish-tracker.js';
import type { PublishBacklog } from '../../../src/core/ports.js';
import { ChannelTable } from '../../../src/core/routing/channel-table.js';
import { Lookups } from '../../../src/core/routing/lookup.js';
import { MAX_OUTSTANDING } from '../../../src/core/routing/owner-requests.js';
import type { Owners } from '../../../src/core/routing/owners.js';
import { testClock } from '../test-clock.js';

const LIMITS = {
  lookupQueue: 100,
  lookupQueueTotal: 10_000,
  lookupHedgeMs: 50,
  lookupGiveUpMs: 150,
  publishTimeoutMs: 2000,
  leaseFromPerSecond: 2,
  maxLeases: 10,
};

/**
 * Creates a publisher whose channels are owned by `x` and then `y`, with `z` interested. `run` returns the outcome of
 * each publish.
 */
function setup(roundTripMs = 0, backlog?: PublishBacklog) {
  const { clock, pass } = testClock();
  const did: string[] = [];
  const sent: { to: string; frame: Frame & { id: number } }[] = [];
  const nodes = new Map(
    ['x', 'y', 'z'].map((nodeId) => {
      const sendControl = (frame: Frame): void =>
        void sent.push({ to: nodeId, frame: frame as Frame & { id: number } });
      return [nodeId, { nodeId, session: {} as object | null, sendQueue: { sendControl } }];
    }),
  );
  const peers = { digest: 'd', find: (nodeId: string) => nodes.get(nodeId) };
  const budget = { floods: 100, owns: false, sends: true };
  const channels = new ChannelTable();
  const textOf = ({ message }: { message: { data: Uint8Array } }): string => String(message.data[0]);
  const lookups = new Lookups(
    channels,
    peers as unknown as PeerTable,
    { toAsk: () => ['x', 'y'], owns: () => budget.owns } as unknown as Owners,
    {
      forwardTo: (rows, queued) =>
        budget.sends && did.push(`${textOf(queued)} to ${rows.map(({ peer }) => peer.nodeId).join(' ')}`) > 0,
      forwardToAll: (queued) => budget.floods-- > 0 && did.push(`${textOf(queued)} to all`) > 0,
      forwardAsOwner: (_, queued) => did.push(`${textOf(queued)} as owner`) > 0,
      giveUp: (queued) => void did.push(`${textOf(queued)} given up`),
    },
    {
      clock,
      backlog,
      log: { debug() {}, info() {}, warn() {}, error() {} },
      meter: { count: () => {}, observe: () => {} },
    },
    LIMITS,
    { mayAsk: () => true, roundTripTo: () => roundTripMs },
  );
  const ended: number[] = [];
  const publish = (number: number, name = 'c'): void => {
    const pending = new PublishTracker(() => ended.push(number));
    const message = { channel: name, binary: false, data: new Uint8Array([number]) };
    const refused = lookups.publish(channels.get(name), { message, pending, wait: null });
    if (refused !== null) throw new Error(refused.text);
    pending.settle(0, 0, 'self');
  };
  const peer = (nodeId: string): Peer => nodes.get(nodeId) as unknown as Peer;
  const answer = (more: Partial<LookupAnswer> = {}, at = 0): void => {
    const { to, frame } = sent[at];
    const reply = { id: frame.id, digest: 'd', valid: true, nodes: ['z'], leaseMs: 0, ...more };
    lookups.onAnswer(peer(to), { kind: 'lookupAnswer', ...reply });
  };
  const run = (ms: number): string[] => {
    pass(ms);
    return did.splice(0);
  };
  const takeRequests = (): string[] =>
    sent
      .splice(0)
      .map(({ to, frame }) =>
        frame.kind === 'lookup' ? `${to}${frame.lease ? ' for a lease' : ''}` : `${to} ${frame.kind}`,
      );
  return { lookups, channels, peers, nodes, peer, budget, sent, ended, publish, answer, run, takeRequests };
}

t.test('Lookups: asks the second owner after the hedge delay and uses the first response', async (t) => {
  const { lookups, sent, ended, publish, answer, run } = setup();
  publish(1);
  t.strictSame([lookups.size, lookups.queued], [1, 1]);
  run(49);
  t.strictSame(
    sent.map(({ to }) => to),
    ['x'],
  );
  run(1);
  t.strictSame(
    sent.map(({ to }) => to),
    ['x', 'y'],
  );
  answer({}, 1);
  answer({}, 0);
  t.strictSame(run(0), ['1 to z']);
  t.strictSame(ended, [1]);
  t.strictSame([lookups.size, lookups.queued], [0, 0]);
  t.strictSame(run(1000), [], 'nothing is sent after the lookup ends');
});

t.test('Lookups: a response applies only to publishes that began before the request', async (t) => {
  const { sent, publish, answer, run, takeRequests } = setup();
  publish(1);
  publish(2);
  t.equal(sent.length, 1);
  answer({ nodes: ['z', 'unknown', 'y'] });
  t.strictSame(run(0), ['1 to z y']);
  t.strictSame(takeRequests(), ['x', 'x for a lease']);
  publish(3);
  run(50);
  t.strictSame(
    sent.map(({ to }) => to),
    ['y'],
  );
  answer();
  t.strictSame(run(0), ['2 to z', '3 to z'], 'the second request covers both publishes');
});

t.test('Lookups: ignores a response that is invalid or from another view', async (t) => {
  const { sent, publish, answer, run } = setup();
  publish(1);
  answer({ valid: false });
  t.strictSame(
    sent.map(({ to }) => to),
    ['x', 'y'],
  );
  answer({ digest: 'other' }, 1);
  t.strictSame(run(149), []);
  t.strictSame(run(1), ['1 to all'], 'the publish floods after all owners fail');
});

t.test('Lookups: retries without flood budget until the publish times out', async (t) => {
  const { budget, publish, run, takeRequests } = setup();
  budget.floods = 1;
  publish(1);
  publish(2);
  t.strictSame(run(150), ['1 to all']);
  t.strictSame(takeRequests(), ['x', 'y for a lease']);
  run(50);
  t.strictSame(takeRequests(), [], 'an outstanding request is not repeated');
  budget.floods = 1;
  t.strictSame(run(50), ['2 to all']);
  budget.floods = 0;
  publish(3);
  t.strictSame(run(1999), []);
  t.strictSame(run(1), ['3 given up']);
});

t.test('Lookups: waits for an owner that is still responding to earlier requests', async (t) => {
  const { sent, publish, answer, run } = setup();
  for (let i = 0; i < 100; i++) publish(i, `c${i}`);
  const outcomes = sent.flatMap((_, i) => {
    answer({}, i);
    return run(45);
  });
  t.strictSame(
    outcomes,
    Array.from({ length: 100 }, (_, i) => `${i} to z`),
  );
  t.equal(sent.length, 100);
});

t.test('Lookups: bypasses a silent owner one round trip later if it is far away', async (t) => {
  const { publish, run, takeRequests } = setup(150);
  publish(1);
  t.strictSame([run(199), takeRequests()], [[], ['x']]);
  t.strictSame([run(1), takeRequests()], [[], ['y']]);
  t.strictSame([run(99), run(1)], [[], ['1 to all']]);
});

t.test('Lookups: skips a silent owner until it responds again', async (t) => {
  const { publish, answer, run, takeRequests } = setup();
  publish(1, 'a');
  run(50);
  publish(2, 'b');
  answer();
  publish(3, 'c');
  t.strictSame(takeRequests(), ['x', 'y', 'y', 'x']);
});

t.test('Lookups: limits the outstanding requests, and sends none for a lookup that has ended', async (t) => {
  const { lookups, budget, sent, publish, answer, run } = setup();
  for (let i = 0; i < MAX_OUTSTANDING + 5; i++) publish(1, `c${i}`);
  t.equal(sent.length, MAX_OUTSTANDING);
  answer();
  t.equal(sent.length, MAX_OUTSTANDING + 1);
  budget.floods = Number.POSITIVE_INFINITY;
  run(200);
  answer({}, 1);
  t.strictSame([lookups.queued, sent.filter(({ to }) => to === 'x').length], [0, MAX_OUTSTANDING + 1]);
});

t.test('Lookups: times out although distant owners keep sending unusable responses', async (t) => {
  const { budget, sent, publish, answer, run } = setup(70);
  budget.floods = 0;
  publish(1);
  const outcomes: string[] = [];
  for (let i = 0; i < 35; i++) {
    outcomes.push(...run(70));
    answer({ valid: false }, sent.length - 1);
  }
  t.strictSame(outcomes, ['1 given up']);
});

t.test('Lookups: a lease is timed from its request and avoids further lookups', async (t) => {
  const { lookups, sent, publish, answer, run, takeRequests } = setup();
  publish(1);
  answer();
  publish(2);
  t.strictSame(takeRequests(), ['x', 'x for a lease']);
  publish(3);
  run(20);
  publish(4);
  t.equal(lookups.queued, 3);
  run(30);
  takeRequests();
  run(100);
  t.strictSame(lookups.queued, 0);
  run(1000);
  publish(5);
  publish(6);
  answer();
  run(40);
  t.strictSame(sent.at(-1)!.to, 'x');
  answer({ leaseMs: 300 }, sent.length - 1);
  publish(7);
  t.strictSame(run(0), ['6 to z', '7 to z']);
  t.equal(lookups.leases, 1);
  run(259);
  publish(8);
  t.strictSame(run(0), ['8 to z']);
  run(1);
  t.equal(lookups.leases, 0);
  takeRequests();
  publish(9);
  t.strictSame([run(0), takeRequests()], [[], ['x for a lease']]);
});

/** Creates a publisher that holds a lease from `x` for channel `c`. */
function setupWithLease() {
  const all = setup();
  all.publish(1);
  all.answer({ leaseMs: 500, nodes: ['z'] });
  all.run(0);
  all.takeRequests();
  return all;
}

t.test('Lookups: applies and acknowledges lease updates', async (t) => {
  const { lookups, peer, publish, run, takeRequests } = setupWithLease();
  const update = (owner: string, nodeId: string, on: boolean): string[] => {
    lookups.onLeaseUpdate(peer(owner), { kind: 'leaseUpdate', id: 1, channel: 'c', nodeId, on });
    publish(2);
    return [...takeRequests(), ...run(0)];
  };
  t.strictSame(update('x', 'z', true), ['x leaseAck', '2 to z']);
  t.strictSame(update('x', 'y', true), ['x leaseAck', '2 to z y']);
  t.strictSame(update('x', 'y', true), ['x leaseAck', '2 to z y']);
  t.strictSame(update('y', 'x', true), ['y leaseAck', '2 to z y'], 'an update from another owner is ignored');
  t.strictSame(update('x', 'z', false), ['x leaseAck', '2 to y']);
  t.strictSame(update('x', 'z', false), ['x leaseAck', '2 to y']);
});

t.test("Lookups: queued publishes prefer an updated lease to another owner's response", async (t) => {
  const { lookups, peer, budget, publish, answer, run } = setupWithLease();
  budget.sends = false;
  publish(2);
  run(50);
  lookups.onLeaseUpdate(peer('x'), { kind: 'leaseUpdate', id: 1, channel: 'c', nodeId: 'y', on: true });
  publish(3);
  budget.sends = true;
  answer({}, 1);
  t.strictSame(run(0), ['2 to z y', '3 to z y']);
});

t.test('Lookups: a lease ends on revocation, session loss or view change', async (t) => {
  const revoked = (owner: string): number => {
    const { lookups, peer, publish, takeRequests } = setupWithLease();
    lookups.onLeaseRevoke(peer(owner), { kind: 'leaseRevoke', id: 1 });
    t.strictSame(takeRequests(), [`${owner} leaseAck`]);
    publish(2);
    t.equal(takeRequests().length, 1 - lookups.leases, 'a publish without a lease sends a lookup');
    return lookups.leases;
  };
  t.strictSame([revoked('x'), revoked('y')], [0, 1]);
  const { lookups, nodes } = setupWithLease();
  t.equal(lookups.leases, 1);
  nodes.get('x')!.session = {};
  t.equal(lookups.leases, 0);
  const other = setupWithLease();
  other.peers.digest = 'next';
  t.equal(other.lookups.leases, 0);
  const third = setupWithLease();
  third.lookups.viewChanged();
  t.equal(third.lookups.leases, 0);
});

t.test('Lookups: retries after a lost session or view change, and fails queued publishes on stop', async (t) => {
  const { lookups, peer, peers, nodes, budget, ended, publish, answer, run, takeRequests } = setup();
  publish(1);
  lookups.sessionLost(peer('y'));
  t.strictSame(takeRequests(), ['x']);
  nodes.get('x')!.session = null;
  lookups.sessionLost(peer('x'));
  lookups.sessionLost(peer('x'));
  t.strictSame(takeRequests(), ['y']);
  nodes.get('x')!.session = {};
  peers.digest = 'next';
  lookups.viewChanged();
  answer({ digest: 'next' });
  t.strictSame([takeRequests(), run(0)], [['x'], ['1 to z']]);
  publish(2);
  budget.owns = true;
  lookups.viewChanged();
  t.strictSame(run(0), ['2 as owner']);
  budget.owns = false;
  publish(3);
  lookups.stop();
  t.strictSame([run(0), ended], [['3 given up'], [1, 2, 3]]);
  t.equal(lookups.queued, 0);
});

t.test("Lookups: releases an idle channel's state once it has no lease", async (t) => {
  const { lookups, channels, publish, answer, run } = setup();
  publish(1);
  answer();
  run(900);
  publish(2);
  answer({ leaseMs: 3000 }, 1);
  run(1900);
  t.equal(channels.size, 1);
  run(2100);
  t.equal(channels.size, 0);
  t.equal(lookups.leases, 0);
});

t.test('Lookups: releases an idle channel while another is still in use', async (t) => {
  const { channels, publish, answer, run } = setup();
  publish(1);
  answer();
  run(500);
  publish(2, 'd');
  answer({}, 1);
  run(499);
  t.equal(channels.size, 2);
  run(1);
  t.strictSame([channels.size, channels.find('c')], [1, undefined]);
  run(1000);
  t.equal(channels.size, 0);
});

t.test('Lookups: a late response applies neither to the next lookup nor to later publishes', async (t) => {
  const { budget, sent, publish, answer, run, takeRequests } = setup();
  publish(1);
  run(50);
  answer();
  t.strictSame(run(0), ['1 to z']);
  publish(2);
  answer({ leaseMs: 500 }, 1);
  t.strictSame([run(0), sent.length], [[], 3]);
  answer({}, 2);
  t.strictSame(run(2000), ['2 to z']);
  takeRequests();
  budget.floods = 1;
  publish(3);
  publish(4);
  t.strictSame(run(150), ['3 to all']);
  publish(5);
  answer({}, 1);
  t.strictSame(run(0), ['4 to z']);
});

t.test('Lookups: holds at most maxLeases, and the sweep frees the slots of expired leases', async (t) => {
  const { lookups, publish, answer, run, takeRequests } = setup();
  const lease = (name: string): void => {
    publish(1, name);
    answer({ leaseMs: 500 });
    takeRequests();
  };
  for (let i = 0; i < 12; i++) lease(`c${i}`);
  t.equal(lookups.leases, 10);
  run(1000);
  lease('d');
  t.equal(lookups.leases, 1);
});

t.test('Lookups: the backlog counts no bytes, because the channels of a broadcast share one payload', async (t) => {
  const backlog = new Map<string, number>();
  const { publish, answer } = setup(0, {
    add(channel, bytes) {
      backlog.set(channel, bytes);
      return () => backlog.delete(channel);
    },
  });
  publish(1, 'a');
  publish(1, 'b');
  answer();
  t.strictSame([...backlog], [['b', 0]]);
});
