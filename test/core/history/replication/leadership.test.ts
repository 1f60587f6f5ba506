/** Which copy a new sequencer goes on from, and when it may. */

import t from 'tap';
import type { StoredEntry } from '../../../../src/core/frames/history.js';
import type { Frame } from '../../../../src/core/frames/index.js';
import type { LeaderState } from '../../../../src/core/history/replication/leader-state.js';
import { Leadership } from '../../../../src/core/history/replication/leadership.js';
import type { Stream } from '../../../../src/core/history/storage/stream.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { awakeStreams, epoch, recordingClock, stubHistory, testContext } from '../kept.js';

const entry: StoredEntry = { key: '', by: 1, seq: 1, binary: false, data: new Uint8Array(1), ageMs: 0, headers: '' };

/** The sequencer of all streams, as long as `view.mine`; `a` and `b` may hold copies. */
function taking(atOnce = 100) {
  const counted: string[] = [];
  const meter = {
    count: (name: string, _by?: number, label?: string) => void counted.push(label ?? name),
    observe: () => {},
  };
  const streams = awakeStreams();
  const view = { digest: 'd', mine: true, whole: true, differ: false };
  const pulls: string[] = [];
  const nodes = ['a', 'b'].map((nodeId) => {
    const sendUnsequenced = (frame: Frame): void =>
      void (frame.kind === 'fetchLog' && pulls.push(`${nodeId} ${frame.channel}`));
    return { nodeId, record: { boot: Number.parseInt(nodeId, 36) }, session: {}, outbox: { sendUnsequenced } };
  });
  const [a, b] = nodes as unknown as Peer[];
  const later: (() => void)[] = [];
  const refused: string[] = [];
  const did: string[] = [];
  const copies = {
    setReplicas: () => {},
    viewChanged: () => void did.push('the view'),
    sessionLost: ({ nodeId }: Peer) => void did.push(`lost ${nodeId}`),
    dropReplica: (_stream: Stream, _lead: LeaderState, nodeId: string) => void did.push(`take back ${nodeId}`),
  };
  const succession = new Leadership(
    testContext({
      boot: 35,
      meter,
      clock: recordingClock((_ms, fn) => later.push(fn)),
      tuning: { walkChannels: 2 * atOnce },
    }),
    stubHistory({
      streams,
      replicator: copies,
      leader: {
        commit: () => void did.push('commit'),
        remove: (stream, _lead, upTo) => void did.push(`remove to ${upTo} of ${stream.name}`),
        refuse: () => void refused.push('refused'),
        resume: (_stream, _lead, delivered) => void did.push(`resume after ${delivered}`),
        unpark: () => void did.push('unpark'),
      },
      replicasOf: () => (view.mine ? ['me', 'a'] : ['a', 'me']),
      peers: {
        get digest() {
          return view.digest;
        },
        isViewSynced: () => view.whole,
      },
      node: { gate: { knowsMesh: () => true } },
      policyCheck: {
        get differs() {
          return view.differ;
        },
      },
    }),
  );
  const have = (peer: Peer, lastOffset: number, epochHistory = [epoch('e-1')], first = 1, channel = 'c'): void =>
    succession.onHave(peer, {
      kind: 'replicaState',
      entries: [{ channel, epochHistory, lastOffset, firstOffset: first, notifyOffset: 0, purgedOffset: 0 }],
    });
  const pulled = (
    peer: Peer,
    lastOffset: number,
    firstOffset: number,
    count: number,
    epochHistory = [epoch('e-1')],
    channel = 'c',
  ): void =>
    succession.onPulled(peer, {
      kind: 'fetchLogResponse',
      channel,
      epochHistory,
      lastOffset,
      firstOffset,
      entries: Array(count).fill(entry),
      size: 100,
      ttlMs: 1e6,
      notifyOffset: 0,
      purgedOffset: 0,
    });
  const is = (channel = 'c'): string => {
    const stream = streams.find(channel);
    if (stream === undefined) return 'nothing';
    const epochs = stream.epochHistory.map(({ epoch, from }) => `${epoch}@${from}`).join(' ');
    return `${stream.lead === null ? 'waits' : 'leads'} ${stream.firstOffset} to ${stream.lastOffset}: ${epochs}`;
  };
  /** This node holds a copy itself. */
  const hold = (count: number, name = 'e-1'): Stream => {
    const stream = streams.get('c');
    streams.resetLog(stream, [epoch(name)], 0, 1);
    streams.store(stream, Array(count).fill(entry));
    return stream;
  };
  return { succession, streams, view, a, b, nodes, pulls, later, refused, did, counted, have, pulled, is, hold };
}

t.test('it goes on from its own copy when no other is longer, under an epoch of its own', async (t) => {
  const { succession, counted, have, pulls, a, is, hold } = taking();
  const stream = hold(5);
  have(a, 3);
  t.equal(is(), 'leads 1 to 5: e-1@1 z-1@6');
  t.ok(succession.isMine(stream));
  t.equal(succession.leading, 1);
  t.same([pulls, counted], [[], ['history_handovers_total']]);
});

t.test('who is the sequencer no more when all copies are known begins nothing', async (t) => {
  const { view, succession, counted, have, a, is, hold } = taking();
  view.whole = false;
  hold(5);
  have(a, 3);
  Object.assign(view, { whole: true, mine: false, digest: 'e' });
  succession.check();
  t.same([is(), counted, succession.leading], ['waits 1 to 5: e-1@1', [], 0]);
});

t.test('the longest copy is fetched, in as many pieces as it comes, before anything is written', async (t) => {
  const { view, succession, streams, pulls, a, b, have, pulled, is, hold } = taking();
  view.whole = false;
  hold(2);
  have(a, 4);
  have(b, 6, [epoch('e-1')], 3);
  t.same([pulls, is()], [[], 'waits 1 to 2: e-1@1'], 'others may still tell of theirs');
  view.whole = true;
  succession.check();
  succession.check();
  succession.sessionLost(a);
  t.same(pulls, ['b c']);
  pulled(a, 4, 1, 4);
  pulled(b, 6, 3, 2);
  t.equal(is(), 'waits 1 to 2: e-1@1');
  pulled(b, 6, 5, 2);
  t.equal(is(), 'leads 3 to 6: e-1@1 z-1@7');
  t.match(streams.find('c'), { maxEntries: 100, ttlMs: 1e6 }, 'under the rule of who had it');
});

t.test('what its last sequencer had not delivered when it gave the stream up goes on with it', async (t) => {
  const resumed = (act: (all: ReturnType<typeof taking>) => void): string[] => {
    const all = taking();
    all.view.whole = false;
    act(all);
    all.view.whole = true;
    all.succession.check();
    return all.did.filter((what) => what.startsWith('resume'));
  };
  t.same(
    resumed(({ hold, have, a, b }) => {
      hold(5, 'a-1');
      have(b, 2, [epoch('a-1')]);
      have(a, 3, [epoch('a-1')]);
    }),
    ['resume after 3'],
    'its copy ends there',
  );
  t.same(
    resumed(({ hold, have, b }) => {
      hold(5, 'a-1');
      have(b, 3, [epoch('a-1')]);
    }),
    [],
    'it is gone: nobody knows',
  );
  const fetched = taking();
  fetched.view.whole = false;
  fetched.hold(2, 'z-0');
  fetched.have(fetched.a, 4, [epoch('z-0')]);
  fetched.view.whole = true;
  fetched.succession.check();
  fetched.pulled(fetched.a, 4, 1, 4, [epoch('z-0')]);
  t.ok(fetched.did.includes('resume after 2'), 'it was this node, which leads it again');
});

t.test('of two copies of one length that which reaches back further is taken', async (t) => {
  const { view, succession, pulls, a, b, have } = taking();
  view.whole = false;
  have(a, 6, [epoch('e-1')], 3);
  have(b, 6, [epoch('e-1')], 2);
  view.whole = true;
  succession.check();
  t.same(pulls, ['b c']);
});

t.test('Succession: pulls one of two diverged copies and moves its entries to a root epoch after both', async (t) => {
  const { view, succession, counted, a, b, have, pulled, is } = taking();
  view.whole = false;
  have(a, 6, [epoch('e-1'), epoch('f-1', 4)]);
  have(b, 9, [epoch('e-1'), epoch('g-1', 4)]);
  view.whole = true;
  succession.check();
  pulled(a, 6, 1, 6, [epoch('e-1'), epoch('f-1', 4)]);
  t.equal(is(), 'leads 10 to 15: z-1@10');
  t.same(counted, ['diverged']);
});

t.test('a fetched copy may be gone by then, or its session lost: the next best is taken', async (t) => {
  const { view, succession, nodes, pulls, a, b, have, pulled, is } = taking();
  view.whole = false;
  have(a, 4);
  have(b, 6);
  view.whole = true;
  succession.check();
  pulled(b, 0, 1, 0, []);
  t.same(pulls, ['b c', 'a c']);
  nodes[0].session = {};
  pulled(a, 4, 1, 4);
  t.equal(is(), 'waits 1 to 0: ', 'an answer of the session before');
  succession.sessionLost(a);
  succession.check();
  t.equal(is(), 'nothing', 'nobody knows of it any more');
});

t.test('a copy that turns up later is a part, goes on from this one, or makes it begin anew', async (t) => {
  const begun = (lastOffset: number, epochHistory = [epoch('e-1')]) => {
    const all = taking();
    all.succession.leadOf(all.hold(5));
    all.have(all.a, lastOffset, epochHistory);
    return [all.is(), ...all.pulls, ...all.refused];
  };
  t.same(begun(4), ['leads 1 to 5: e-1@1 z-1@6']);
  t.same(begun(7, [epoch('e-1'), epoch('x-1', 4)]), ['leads 8 to 12: z-2@8', 'refused']);
  t.same(begun(9, [epoch('e-1'), epoch('z-1', 6), epoch('x-1', 8)]), ['waits 1 to 5: e-1@1 z-1@6', 'a c', 'refused']);
});

t.test('whoever leads no more drops what not all keepers had, and streams are looked at a few at a time', async (t) => {
  const { succession, streams, view, later, did, hold, is } = taking(2);
  const stream = hold(5);
  succession.leadOf(stream);
  streams.store(stream, [entry, entry]);
  for (const name of ['x', 'y', 'z']) streams.resetLog(streams.get(name), [epoch('e-1')], 0, 1);
  view.digest = 'next';
  view.mine = false;
  did.length = 0;
  succession.viewChanged();
  t.same([succession.leading, ...did], [0, 'the view', 'unpark', 'unpark']);
  t.equal(is(), 'waits 1 to 5: e-1@1 z-1@6');
  succession.check();
  t.equal(is(), 'waits 1 to 5: e-1@1 z-1@6');
  const seen = (): number => streams.awake().filter((one) => one.checkedViewDigest === 'next').length;
  t.same([seen(), later.length], [2, 1]);
  later.shift()!();
  t.same([seen(), later.length], [4, 1]);
  later.shift()!();
  t.equal(later.length, 0);
});

t.test('while the rules of members differ a past proves nothing, and neither does what comes after it', async (t) => {
  const { succession, view, counted, hold, is } = taking();
  succession.leadOf(hold(5));
  succession.rulesChanged();
  t.equal(is(), 'leads 1 to 5: e-1@1 z-1@6');
  view.differ = true;
  succession.rulesChanged();
  t.equal(is(), 'leads 6 to 5: z-2@6');
  view.differ = false;
  succession.rulesChanged();
  t.equal(is(), 'leads 6 to 5: z-3@6');
  t.same(counted, ['history_handovers_total', 'rules', 'rules']);
});

t.test(
  'a view in which the rules differ begins a new past, and what is no keeper’s any more is taken back',
  async (t) => {
    const { succession, view, refused, did, hold, is } = taking();
    const stream = hold(5);
    const lead = succession.leadOf(stream)!;
    lead.replicaIds = ['a', 'b'];
    did.length = 0;
    Object.assign(view, { digest: 'next', differ: true });
    succession.leadOf(stream);
    t.equal(is(), 'leads 6 to 5: z-2@6');
    t.same([refused, did], [['refused'], ['take back b', 'commit', 'commit']]);
  },
);

t.test('a channel that nobody knows begins when somebody asks for it', async (t) => {
  const { succession, streams, counted, is } = taking();
  const stream = streams.get('c');
  succession.leadOf(stream);
  t.equal(is(), 'waits 1 to 0: ');
  stream.waitingForLeader = [() => {}];
  succession.start(stream);
  t.equal(is(), 'leads 1 to 0: z-1@1');
  t.same(counted, [], 'it takes over nothing');
});

t.test(
  'a copy of the same length is not fetched, nor one of a node that is gone, nor one for the view before',
  async (t) => {
    const { succession, view, pulls, a, have, is, hold } = taking();
    view.whole = false;
    hold(5);
    have(a, 5);
    view.whole = true;
    succession.check();
    t.same([is(), pulls], ['leads 1 to 5: e-1@1 z-1@6', []]);
    const other = taking();
    other.view.whole = false;
    other.have(other.a, 4);
    other.have(other.b, 6);
    Object.assign(other.nodes[1], { session: null });
    other.view.whole = true;
    other.succession.check();
    t.same(other.pulls, []);
    other.succession.sessionLost(other.b);
    other.succession.check();
    t.same([other.pulls, other.did.at(-1)], [['a c'], 'lost b']);
    Object.assign(other.view, { whole: false, digest: 'next' });
    other.succession.leadOf(other.streams.get('c'));
    other.pulled(other.a, 4, 1, 4);
    t.equal(other.is(), 'waits 1 to 0: ', 'somebody may hold more by now');
  },
);

t.test('a pull that is lost with its session gives way to the next best copy', async (t) => {
  const { succession, view, pulls, a, b, have } = taking();
  view.whole = false;
  have(a, 4);
  have(b, 6);
  view.whole = true;
  succession.check();
  succession.sessionLost(b);
  succession.check();
  t.same(pulls, ['b c', 'a c']);
});

t.test('streams that wait are taken over a few at a time', async (t) => {
  const { succession, view, pulls, later, a, have } = taking(2);
  view.whole = false;
  for (const channel of ['v', 'w', 'x', 'y', 'z']) have(a, 4, [epoch('e-1')], 1, channel);
  succession.check();
  t.same(pulls, []);
  view.whole = true;
  succession.check();
  for (const count of [2, 4]) {
    t.same([pulls.length, later.length], [count, 1]);
    later.shift()!();
  }
  t.same([pulls.length, later.length], [5, 0]);
});

t.test('a thousand copies are on their way at once, and each that has come makes room for the next', async (t) => {
  const { succession, streams, view, pulls, a, have, pulled, is } = taking(2000);
  const next = (): string[] => pulls.splice(0).map((pull) => pull.slice(2));
  view.whole = false;
  for (let i = 0; i < 1005; i++) have(a, 4, [epoch('e-1')], 1, `c${i}`);
  view.whole = true;
  succession.check();
  t.equal(next().length, 1000);
  pulled(a, 4, 1, 4, [epoch('e-1')], 'c0');
  t.same([is('c0'), next()], ['leads 1 to 4: e-1@1 z-1@5', ['c1000']]);
  pulled(a, 0, 1, 0, [], 'c1');
  succession.check();
  t.same(next(), ['c1001'], 'that one was gone');
  // Another node leads them for a while.
  view.mine = false;
  view.digest = 'e';
  succession.viewChanged();
  view.mine = true;
  view.digest = 'f';
  succession.viewChanged();
  t.equal(next().length, 1000);
  view.whole = false;
  succession.sessionLost(a);
  t.same(streams.names(), ['c0'], 'nothing is known of the others any more');
});
