
import t from 'tap';
import type { StoredEntry } from '../../../../src/core/frames/history.js';
import type { Frame } from '../../../../src/core/frames/index.js';
import type { LeaderState } from '../../../../src/core/history/replication/leader-state.js';
import { Leadership } from '../../../../src/core/history/replication/leadership.js';
import type { Stream } from '../../../../src/core/history/storage/stream.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { awakeStreams, epoch, recordingClock, stubHistory, testContext } from '../kept.js';

const entry: StoredEntry = { key: '', by: 1, seq: 1, binary: false, data: new Uint8Array(1), ageMs: 0, headers: '' };

/** Creates a node that leads all streams while `view.mine` is true. Peers `a` and `b` can report logs. */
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
  /** Gives this node a log with `count` entries. */
  const hold = (count: number, name = 'e-1'): Stream => {
    const stream = streams.get('c');
    streams.resetLog(stream, [epoch(name)], 0, 1);
    streams.store(stream, Array(count).fill(entry));
    return stream;
  };
  return { succession, streams, view, a, b, nodes, pulls, later, refused, did, counted, have, pulled, is, hold };
}

t.test('Leadership: continues its own log in a new epoch if no other log is longer', async (t) => {
  const { succession, counted, have, pulls, a, is, hold } = taking();
  const stream = hold(5);
  have(a, 3);
  t.equal(is(), 'leads 1 to 5: e-1@1 z-1@6');
  t.ok(succession.isMine(stream));
  t.equal(succession.leading, 1);
  t.strictSame([pulls, counted], [[], ['history_handovers_total']]);
});

t.test('Leadership: does not take over if the stream is reassigned before all logs are reported', async (t) => {
  const { view, succession, counted, have, a, is, hold } = taking();
  view.whole = false;
  hold(5);
  have(a, 3);
  Object.assign(view, { whole: true, mine: false, digest: 'e' });
  succession.check();
  t.strictSame([is(), counted, succession.leading], ['waits 1 to 5: e-1@1', [], 0]);
});

t.test('Leadership: fetches all frames of the longest log before it starts leading', async (t) => {
  const { view, succession, streams, pulls, a, b, have, pulled, is, hold } = taking();
  view.whole = false;
  hold(2);
  have(a, 4);
  have(b, 6, [epoch('e-1')], 3);
  t.strictSame([pulls, is()], [[], 'waits 1 to 2: e-1@1'], 'nothing is fetched before the view is synced');
  view.whole = true;
  succession.check();
  succession.check();
  succession.sessionLost(a);
  t.strictSame(pulls, ['b c']);
  pulled(a, 4, 1, 4);
  pulled(b, 6, 3, 2);
  t.equal(is(), 'waits 1 to 2: e-1@1');
  pulled(b, 6, 5, 2);
  t.equal(is(), 'leads 3 to 6: e-1@1 z-1@7');
  t.match(streams.find('c'), { maxEntries: 100, ttlMs: 1e6 }, 'the policy of the fetched log applies');
});

t.test('Leadership: resumes the entries that the previous leader had not delivered', async (t) => {
  const resumed = (act: (all: ReturnType<typeof taking>) => void): string[] => {
    const all = taking();
    all.view.whole = false;
    act(all);
    all.view.whole = true;
    all.succession.check();
    return all.did.filter((what) => what.startsWith('resume'));
  };
  t.strictSame(
    resumed(({ hold, have, a, b }) => {
      hold(5, 'a-1');
      have(b, 2, [epoch('a-1')]);
      have(a, 3, [epoch('a-1')]);
    }),
    ['resume after 3'],
    'delivery resumes where the log of the previous leader ends',
  );
  t.strictSame(
    resumed(({ hold, have, b }) => {
      hold(5, 'a-1');
      have(b, 3, [epoch('a-1')]);
    }),
    [],
    'nothing is resumed if the previous leader is gone',
  );
  const fetched = taking();
  fetched.view.whole = false;
  fetched.hold(2, 'z-0');
  fetched.have(fetched.a, 4, [epoch('z-0')]);
  fetched.view.whole = true;
  fetched.succession.check();
  fetched.pulled(fetched.a, 4, 1, 4, [epoch('z-0')]);
  t.ok(fetched.did.includes('resume after 2'), 'the previous leader can be this node');
});

t.test('Leadership: prefers the log with older entries if two logs end at the same offset', async (t) => {
  const { view, succession, pulls, a, b, have } = taking();
  view.whole = false;
  have(a, 6, [epoch('e-1')], 3);
  have(b, 6, [epoch('e-1')], 2);
  view.whole = true;
  succession.check();
  t.strictSame(pulls, ['b c']);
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
  t.strictSame(counted, ['diverged']);
});

t.test('Leadership: falls back to the next best log if the fetched one is gone', async (t) => {
  const { view, succession, nodes, pulls, a, b, have, pulled, is } = taking();
  view.whole = false;
  have(a, 4);
  have(b, 6);
  view.whole = true;
  succession.check();
  pulled(b, 0, 1, 0, []);
  t.strictSame(pulls, ['b c', 'a c']);
  nodes[0].session = {};
  pulled(a, 4, 1, 4);
  t.equal(is(), 'waits 1 to 0: ', 'a response from an earlier session is ignored');
  succession.sessionLost(a);
  succession.check();
  t.equal(is(), 'nothing', 'the stream is released when no log remains');
});

t.test('Leadership: ignores a late report of a prefix, fetches an extension and resets on divergence', async (t) => {
  const begun = (lastOffset: number, epochHistory = [epoch('e-1')]) => {
    const all = taking();
    all.succession.leadOf(all.hold(5));
    all.have(all.a, lastOffset, epochHistory);
    return [all.is(), ...all.pulls, ...all.refused];
  };
  t.strictSame(begun(4), ['leads 1 to 5: e-1@1 z-1@6']);
  t.strictSame(begun(7, [epoch('e-1'), epoch('x-1', 4)]), ['leads 8 to 12: z-2@8', 'refused']);
  t.strictSame(begun(9, [epoch('e-1'), epoch('z-1', 6), epoch('x-1', 8)]), ['waits 1 to 5: e-1@1 z-1@6', 'a c', 'refused']);
});

t.test('Leadership: truncates uncommitted entries when it steps down and rechecks streams in batches', async (t) => {
  const { succession, streams, view, later, did, hold, is } = taking(2);
  const stream = hold(5);
  succession.leadOf(stream);
  streams.store(stream, [entry, entry]);
  for (const name of ['x', 'y', 'z']) streams.resetLog(streams.get(name), [epoch('e-1')], 0, 1);
  view.digest = 'next';
  view.mine = false;
  did.length = 0;
  succession.viewChanged();
  t.strictSame([succession.leading, ...did], [0, 'the view', 'unpark', 'unpark']);
  t.equal(is(), 'waits 1 to 5: e-1@1 z-1@6');
  succession.check();
  t.equal(is(), 'waits 1 to 5: e-1@1 z-1@6');
  const seen = (): number => streams.awake().filter((one) => one.checkedViewDigest === 'next').length;
  t.strictSame([seen(), later.length], [2, 1]);
  later.shift()!();
  t.strictSame([seen(), later.length], [4, 1]);
  later.shift()!();
  t.equal(later.length, 0);
});

t.test('Leadership: resets the history when a policy mismatch starts and when it ends', async (t) => {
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
  t.strictSame(counted, ['history_handovers_total', 'rules', 'rules']);
});

t.test(
  'Leadership: resets the history and drops former replicas if policies differ in a new view',
  async (t) => {
    const { succession, view, refused, did, hold, is } = taking();
    const stream = hold(5);
    const lead = succession.leadOf(stream)!;
    lead.replicaIds = ['a', 'b'];
    did.length = 0;
    Object.assign(view, { digest: 'next', differ: true });
    succession.leadOf(stream);
    t.equal(is(), 'leads 6 to 5: z-2@6');
    t.strictSame([refused, did], [['refused'], ['take back b', 'commit', 'commit']]);
  },
);

t.test('Leadership: creates a new stream only when a request is waiting', async (t) => {
  const { succession, streams, counted, is } = taking();
  const stream = streams.get('c');
  succession.leadOf(stream);
  t.equal(is(), 'waits 1 to 0: ');
  stream.waitingForLeader = [() => {}];
  succession.start(stream);
  t.equal(is(), 'leads 1 to 0: z-1@1');
  t.strictSame(counted, [], 'no transfer is counted');
});

t.test(
  'Leadership: does not use an equal log, a log of a disconnected peer or a fetch from an earlier view',
  async (t) => {
    const { succession, view, pulls, a, have, is, hold } = taking();
    view.whole = false;
    hold(5);
    have(a, 5);
    view.whole = true;
    succession.check();
    t.strictSame([is(), pulls], ['leads 1 to 5: e-1@1 z-1@6', []]);
    const other = taking();
    other.view.whole = false;
    other.have(other.a, 4);
    other.have(other.b, 6);
    Object.assign(other.nodes[1], { session: null });
    other.view.whole = true;
    other.succession.check();
    t.strictSame(other.pulls, []);
    other.succession.sessionLost(other.b);
    other.succession.check();
    t.strictSame([other.pulls, other.did.at(-1)], [['a c'], 'lost b']);
    Object.assign(other.view, { whole: false, digest: 'next' });
    other.succession.leadOf(other.streams.get('c'));
    other.pulled(other.a, 4, 1, 4);
    t.equal(other.is(), 'waits 1 to 0: ', 'a fetch from the previous view is ignored');
  },
);

t.test('Leadership: fetches the next best log if the session is lost during a fetch', async (t) => {
  const { succession, view, pulls, a, b, have } = taking();
  view.whole = false;
  have(a, 4);
  have(b, 6);
  view.whole = true;
  succession.check();
  succession.sessionLost(b);
  succession.check();
  t.strictSame(pulls, ['b c', 'a c']);
});

t.test('Leadership: takes over waiting streams in batches', async (t) => {
  const { succession, view, pulls, later, a, have } = taking(2);
  view.whole = false;
  for (const channel of ['v', 'w', 'x', 'y', 'z']) have(a, 4, [epoch('e-1')], 1, channel);
  succession.check();
  t.strictSame(pulls, []);
  view.whole = true;
  succession.check();
  for (const count of [2, 4]) {
    t.strictSame([pulls.length, later.length], [count, 1]);
    later.shift()!();
  }
  t.strictSame([pulls.length, later.length], [5, 0]);
});

t.test('Leadership: runs at most 1,000 fetches at a time', async (t) => {
  const { succession, streams, view, pulls, a, have, pulled, is } = taking(2000);
  const next = (): string[] => pulls.splice(0).map((pull) => pull.slice(2));
  view.whole = false;
  for (let i = 0; i < 1005; i++) have(a, 4, [epoch('e-1')], 1, `c${i}`);
  view.whole = true;
  succession.check();
  t.equal(next().length, 1000);
  pulled(a, 4, 1, 4, [epoch('e-1')], 'c0');
  t.strictSame([is('c0'), next()], ['leads 1 to 4: e-1@1 z-1@5', ['c1000']]);
  pulled(a, 0, 1, 0, [], 'c1');
  succession.check();
  t.strictSame(next(), ['c1001'], 'an empty response also frees a slot');
  // Another node leads the streams for one view.
  view.mine = false;
  view.digest = 'e';
  succession.viewChanged();
  view.mine = true;
  view.digest = 'f';
  succession.viewChanged();
  t.equal(next().length, 1000);
  view.whole = false;
  succession.sessionLost(a);
  t.strictSame(streams.names(), ['c0'], 'streams without a log or report are released');
});
