/** The owner's side: who keeps a copy of its answers, and what waits until all copies are right. */
import t from 'tap';
import type { Frame } from '../../../src/core/frames/index.js';
import type { Peer } from '../../../src/core/peers/peer.js';
import type { PeerTable } from '../../../src/core/peers/peer-table.js';
import { ChannelTable } from '../../../src/core/routing/channel-table.js';
import { LeaseGrants } from '../../../src/core/routing/lease-grants.js';
import { testClock } from '../test-clock.js';

/** An owner that grants for a second, which it counts as 1,300 ms, to at most three. */
function granting() {
  const { clock, pass } = testClock();
  const sent: (Frame & { id: number })[] = [];
  const texts: string[] = [];
  const nodes = new Map(
    ['a', 'b'].map((nodeId) => {
      const sendControl = (frame: Frame): void => {
        sent.push(frame as Frame & { id: number });
        if (frame.kind === 'leaseUpdate')
          texts.push(`${nodeId}: ${frame.channel} ${frame.on ? '+' : '-'}${frame.nodeId}`);
        else texts.push(`${nodeId}: ${frame.kind}`);
      };
      return [nodeId, { nodeId, session: {} as object | null, outbox: { sendControl } }];
    }),
  );
  const channels = new ChannelTable();
  const leases = new LeaseGrants(
    channels,
    { find: (nodeId: string) => nodes.get(nodeId) } as unknown as PeerTable,
    clock,
    { leaseMs: 1000, leaseGraceMs: 200, maxLeases: 3 },
  );
  const grant = (nodeId: string, name = 'c'): number =>
    leases.grant(channels.get(name), nodes.get(nodeId) as unknown as Peer);
  const done: string[] = [];
  const add = (nodeId: string, name = 'c'): void =>
    leases.added(channels.get(name), nodeId, () => void done.push(nodeId));
  const run = (ms: number): string[] => {
    pass(ms);
    return done.splice(0);
  };
  const told = (): string[] => texts.splice(0);
  return { leases, channels, nodes, sent, grant, add, run, told };
}

t.test('new interest counts once every copy has it, or has ended', async (t) => {
  const { leases, nodes, sent, grant, add, run, told } = granting();
  add('x');
  t.same(run(0), ['x'], 'nobody has a copy');
  t.same([grant('a'), grant('b')], [1000, 1000]);
  add('x');
  t.same(told(), ['a: c +x', 'b: c +x']);
  leases.onAck(sent[0].id);
  leases.onAck(sent[0].id);
  t.same(run(0), []);
  leases.onAck(sent[1].id);
  t.same(run(0), ['x']);
  add('a');
  t.same(told(), ['b: c +a'], 'who is interested itself knows');
  leases.onAck(sent[2].id);
  t.same(run(500), ['a']);
  nodes.get('b')!.session = null;
  add('y');
  t.same(told(), ['a: c +y']);
  leases.onAck(sent[3].id);
  t.same(run(799), []);
  t.same(run(1), ['y'], 'the copy of whom it cannot tell has ended');
  add('z');
  t.same([told(), run(0)], [[], ['z']]);
});

t.test('who lost its interest is taken from the copies, and nobody waits for that', async (t) => {
  const { leases, channels, grant, run, told } = granting();
  leases.removed(channels.get('c'), 'x');
  grant('a');
  grant('b');
  leases.removed(channels.get('c'), 'a');
  t.same(told(), ['b: c -a']);
  run(1300);
  leases.removed(channels.get('c'), 'x');
  t.same(told(), []);
});

t.test('there are no more grants than there may be, and each ends in its time, or is replaced', async (t) => {
  const { leases, channels, grant, run } = granting();
  t.same([grant('a'), grant('b'), grant('a', 'd'), grant('b', 'd')], [1000, 1000, 1000, 0]);
  run(1299);
  t.equal(leases.size, 3);
  run(1);
  t.equal(leases.size, 0);
  t.equal(channels.size, 0, 'nothing else kept them');
  grant('a');
  run(1000);
  grant('a');
  run(300);
  t.equal(leases.size, 1);
  t.equal(channels.size, 1);
  run(1000);
  t.same([leases.size, channels.size], [0, 0]);
});

t.test('a revocation ends what the holder had by then, when it says so', async (t) => {
  const { leases, nodes, sent, grant, add, told } = granting();
  grant('a');
  grant('a', 'd');
  grant('b');
  const b = nodes.get('b')!;
  b.session = null;
  leases.revokeAll();
  t.same(told(), ['a: leaseRevoke']);
  t.equal(leases.size, 3, 'the holder may use its copy without a session');
  leases.onAck(sent[0].id);
  t.equal(leases.size, 1);
  b.session = {};
  add('x');
  t.same(told(), ['b: c +x']);
  grant('a', 'e');
  leases.onAck(sent[0].id);
  t.equal(leases.size, 2);
  leases.viewChanged();
  grant('a', 'f');
  leases.onAck(sent.at(-1)!.id);
  t.equal(leases.size, 2, 'the later one stays');
});
