/** Tests an owner's directory and its lookup responses. */
import t from 'tap';
import type { Frame, LookupAnswer } from '../../../src/core/frames/index.js';
import type { Peer } from '../../../src/core/peers/peer.js';
import type { PeerTable } from '../../../src/core/peers/peer-table.js';
import { ChannelTable } from '../../../src/core/routing/channel-table.js';
import { Directory } from '../../../src/core/routing/directory.js';
import type { Owners } from '../../../src/core/routing/owners.js';

/** Creates an owner of every channel except `theirs`. Peers `a` and `b` have synced its view `d`. */
function setup() {
  const answers: LookupAnswer[] = [];
  const nodes = ['a', 'b'].map((nodeId) => {
    const sendControl = (frame: Frame): void => void answers.push(frame as LookupAnswer);
    return { nodeId, session: {} as object | null, synced: 'd', sendQueue: { sendControl } };
  });
  const peers = { digest: 'd', selfId: 'me', unsynced: () => nodes.filter(({ synced }) => synced !== 'd') };
  const channels = new ChannelTable();
  const copied: string[] = [];
  const waiting: (() => void)[] = [];
  const due: string[] = [];
  const later: (() => void)[] = [];
  const directory = new Directory(
    channels,
    peers as unknown as PeerTable,
    { owns: ({ name }: { name: string }) => name !== 'theirs' } as unknown as Owners,
    {
      added: (channel, nodeId, done) => {
        copied.push(`${channel.name} +${nodeId}`);
        if (channel.name === 'slow') waiting.push(done);
        else done();
      },
      removed: (channel, nodeId) => void copied.push(`${channel.name} -${nodeId}`),
      grant: () => 500,
    },
    ({ nodeId }) => void due.push(nodeId),
    {
      after: (_ms, fn) => {
        later.push(fn);
        return () => {};
      },
    },
    { walkChannels: 3 },
  );
  const [a, b] = nodes as unknown as Peer[];
  const register = (peer: Peer, first: number, ...names: string[]): void => {
    const off = names.flatMap((name, i) => (name.startsWith('-') ? [i] : []));
    directory.onRegister(peer, { kind: 'register', first, channels: names.map((name) => name.replace('-', '')), off });
  };
  const lookUp = (name: string, lease = false, digest = 'd'): LookupAnswer => {
    directory.onLookup(a, { kind: 'lookup', id: 7, channel: name, digest, lease });
    return answers.pop()!;
  };
  const lose = (place: number): void => {
    nodes[place].session = null;
    directory.sessionLost(nodes[place] as unknown as Peer);
  };
  return { directory, channels, nodes, a, b, copied, waiting, due, later, register, lose, lookUp };
}

t.test('Directory: adds and removes entries and acknowledges each registration once', async (t) => {
  const { directory, channels, a, b, copied, due, register, lose } = setup();
  register(a, 1, 'c', 'd', 'c', 'e');
  register(b, 1, 'c');
  t.strictSame([directory.size, due.length], [4, 5]);
  t.strictSame([directory.takeAcks(a), directory.takeAcks(a), directory.takeAcks(b)], [[1, 4], [], [1, 1]]);
  copied.length = 0;
  register(a, 5, '-d', 'f', '-c', '-unknown');
  t.strictSame(copied, ['d -a', 'f +a', 'c -a']);
  t.strictSame(directory.takeAcks(a), [5, 4]);
  register(b, 2, '-e');
  t.equal(copied.length, 3, "unregistering another peer's channel changes nothing");
  t.equal(directory.size, 3);
  t.equal(channels.size, 3, 'the state of d is released');
  lose(0);
  t.strictSame([directory.size, channels.size, directory.takeAcks(a)], [1, 1, []]);
  t.equal(copied.length, 3, 'a lost session does not update leases');
});

t.test(
  "Directory: removes a lost session's entries in steps and retains those that are registered again",
  async (t) => {
    const { directory, channels, nodes, a, later, register, lose } = setup();
    const step = (): number => {
      for (const fn of later.splice(0)) fn();
      return directory.size;
    };
    register(a, 1, 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j');
    lose(0);
    t.equal(directory.size, 5);
    nodes[0].session = {};
    t.equal(step(), 5, 'removal pauses when the peer reconnects');
    const { rows } = channels.find('f')!;
    register(a, 1, 'f', 'x');
    t.strictSame([directory.size, channels.find('f')!.rows], [6, rows]);
    directory.onSync(a);
    t.strictSame([directory.size, step()], [3, 2]);
    t.strictSame([channels.size, later.length], [2, 0]);
    register(a, 3, '-f');
    lose(0);
    t.equal(directory.size, 0);
  },
);

t.test('Directory: acknowledges after leases are updated, and only in the same session', async (t) => {
  const { directory, nodes, a, waiting, register } = setup();
  register(a, 1, 'slow', 'c', 'slow', 'd');
  t.strictSame(directory.takeAcks(a), [2, 1, 4, 1]);
  waiting[0]();
  t.strictSame(directory.takeAcks(a), [1, 1]);
  nodes[0].session = {};
  waiting[1]();
  t.strictSame(directory.takeAcks(a), []);
});

t.test("Directory: a lookup returns registered peers, unsynced peers and the owner's own interest", async (t) => {
  const { channels, nodes, b, copied, register, lookUp } = setup();
  t.strictSame(lookUp('c'), { kind: 'lookupAnswer', id: 7, digest: 'd', valid: true, nodes: [], leaseMs: 0 });
  t.equal(channels.size, 0);
  register(b, 1, 'c');
  t.match(lookUp('c', true), { nodes: ['b'], leaseMs: 500 });
  channels.get('c').interest = { registrations: [], own: null, dirty: false, lingerUntil: null };
  nodes[0].synced = '';
  t.strictSame(lookUp('c').nodes, ['b', 'me', 'a']);
  t.match(lookUp('c', true, 'other'), { valid: false, nodes: [], leaseMs: 0 });
  t.match(lookUp('theirs', true), { valid: false, nodes: [], leaseMs: 0 });
  nodes[1].synced = '';
  copied.length = 0;
  register(b, 2, '-c');
  t.strictSame(copied, [], 'an unsynced peer stays in the leases');
});
