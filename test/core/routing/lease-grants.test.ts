/** Tests the owner's side of leases. */
import t from 'tap';
import type { Frame } from '../../../src/core/frames/index.js';
import type { Peer } from '../../../src/core/peers/peer.js';
import type { PeerTable } from '../../../src/core/peers/peer-table.js';
import { ChannelTable } from '../../../src/core/routing/channel-table.js';
import { LeaseGrants } from '../../../src/core/routing/lease-grants.js';
import { testClock } from '../test-clock.js';

/** Creates an owner that grants up to three leases of 1,000 ms and honors each for 1,300 ms. */
function setup() {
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
      return [nodeId, { nodeId, session: {} as object | null, sendQueue: { sendControl } }];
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
  const takeSent = (): string[] => texts.splice(0);
  return { leases, channels, nodes, sent, grant, add, run, takeSent };
}

t.test('LeaseGrants: confirms new interest once every lease is updated or expired', async (t) => {
  const { leases, nodes, sent, grant, add, run, takeSent } = setup();
  add('x');
  t.strictSame(run(0), ['x'], 'confirmed immediately without leases');
  t.strictSame([grant('a'), grant('b')], [1000, 1000]);
  add('x');
  t.strictSame(takeSent(), ['a: c +x', 'b: c +x']);
  leases.onAck(sent[0].id);
  leases.onAck(sent[0].id);
  t.strictSame(run(0), []);
  leases.onAck(sent[1].id);
  t.strictSame(run(0), ['x']);
  add('a');
  t.strictSame(takeSent(), ['b: c +a'], 'the interested node itself gets no update');
  leases.onAck(sent[2].id);
  t.strictSame(run(500), ['a']);
  nodes.get('b')!.session = null;
  add('y');
  t.strictSame(takeSent(), ['a: c +y']);
  leases.onAck(sent[3].id);
  t.strictSame(run(799), []);
  t.strictSame(run(1), ['y'], "confirmed when the unreachable holder's lease expires");
  add('z');
  t.strictSame([takeSent(), run(0)], [[], ['z']]);
});

t.test('LeaseGrants: removes a node from unexpired leases without waiting', async (t) => {
  const { leases, channels, grant, run, takeSent } = setup();
  leases.removed(channels.get('c'), 'x');
  grant('a');
  grant('b');
  leases.removed(channels.get('c'), 'a');
  t.strictSame(takeSent(), ['b: c -a']);
  run(1300);
  leases.removed(channels.get('c'), 'x');
  t.strictSame(takeSent(), []);
});

t.test('LeaseGrants: enforces maxLeases, and grants expire or are superseded', async (t) => {
  const { leases, channels, grant, run } = setup();
  t.strictSame([grant('a'), grant('b'), grant('a', 'd'), grant('b', 'd')], [1000, 1000, 1000, 0]);
  run(1299);
  t.equal(leases.size, 3);
  run(1);
  t.equal(leases.size, 0);
  t.equal(channels.size, 0, 'the channel states are released');
  grant('a');
  run(1000);
  grant('a');
  run(300);
  t.equal(leases.size, 1);
  t.equal(channels.size, 1);
  run(1000);
  t.strictSame([leases.size, channels.size], [0, 0]);
});

t.test('LeaseGrants: an acknowledged revocation ends only the grants made before it', async (t) => {
  const { leases, nodes, sent, grant, add, takeSent } = setup();
  grant('a');
  grant('a', 'd');
  grant('b');
  const b = nodes.get('b')!;
  b.session = null;
  leases.revokeAll();
  t.strictSame(takeSent(), ['a: leaseRevoke']);
  t.equal(leases.size, 3, 'grants remain until the holder acknowledges');
  leases.onAck(sent[0].id);
  t.equal(leases.size, 1);
  b.session = {};
  add('x');
  t.strictSame(takeSent(), ['b: c +x']);
  grant('a', 'e');
  leases.onAck(sent[0].id);
  t.equal(leases.size, 2);
  leases.viewChanged();
  grant('a', 'f');
  leases.onAck(sent.at(-1)!.id);
  t.equal(leases.size, 2, 'a grant made after the revocation remains');
});
