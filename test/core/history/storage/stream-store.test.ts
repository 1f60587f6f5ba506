/** What a node keeps of channels, and what it lets go. */
import t from 'tap';
import { LeaderState } from '../../../../src/core/history/replication/leader-state.js';
import { FOREVER, type StreamLimits, StreamStore } from '../../../../src/core/history/storage/stream-store.js';
import { DEFAULTS } from '../../../../src/core/mesh-options.js';
import { testClock } from '../../test-clock.js';
import { epoch } from '../kept.js';

const RULE = { size: 10, ttlMs: 60_000 };
const ROLES = { selfId: 'a', digest: () => '', keepers: () => ['b', 'a'], isHeard: (name: string) => name === 'heard' };

function keeping(some: Partial<StreamLimits> = {}) {
  const { clock, pass: run } = testClock();
  const counted: string[] = [];
  const meter = { count: (name: string) => void counted.push(name), observe: () => {} };
  const limits = { ...DEFAULTS, historyBytes: 1e9, historyMetaTtlMs: 1e9, historyCompressMs: 1e9, historyRecent: 0 };
  const streams = new StreamStore(clock, meter, { ...limits, ...some }, () => RULE, ROLES);
  const add = (name: string, count: number, bytes = 1, ageMs = 0): void => {
    const stream = streams.get(name);
    if (stream.epochHistory.length === 0) streams.resetLog(stream, [epoch('a-1')], 0, 1);
    for (let i = 0; i < count; i++)
      streams.append(stream, {
        key: '',
        by: 1,
        seq: stream.lastOffset + 1,
        binary: false,
        data: new Uint8Array(bytes),
        ageMs,
        headers: '',
      });
    clock.endTurn();
  };
  const kept = (name: string): string => {
    const stream = streams.find(name);
    return stream === undefined ? 'nothing' : `${stream.firstOffset} to ${stream.lastOffset}`;
  };
  return { streams, add, run, kept, counted };
}

t.test('what came just now stays, up to a hundred entries, as long as there is room', async (t) => {
  const { add, run, kept } = keeping({ historyRecent: 100 });
  add('c', 90);
  t.equal(kept('c'), '1 to 90');
  add('c', 20);
  t.equal(kept('c'), '11 to 110');
  run(4100);
  add('c', 1);
  t.equal(kept('c'), '102 to 111', 'then the rule counts');
  const full = keeping({ historyRecent: 100, historyBytes: 10_000 });
  full.add('c', 90, 100);
  t.ok(full.streams.bytes < 5500, 'half of what there may be');
});

t.test('of a channel so many entries are kept, and none longer than the rule says', async (t) => {
  const { streams, add, run, kept } = keeping();
  add('c', 10);
  t.equal(kept('c'), '1 to 10');
  run(30_000);
  add('c', 2);
  t.equal(kept('c'), '3 to 12');
  t.equal(streams.entries, 10);
  run(29_000);
  t.equal(kept('c'), '3 to 12');
  run(2100);
  t.equal(kept('c'), '11 to 12');
  run(30_000);
  t.equal(kept('c'), '13 to 12', 'its place is remembered');
  t.equal(streams.entries, 0);
  add('old', 1, 1, 59_500);
  run(2000);
  t.equal(kept('old'), '2 to 1', 'its age before it came here counts');
});

t.test('where too much is kept, the channels that were longest without a message lose theirs first', async (t) => {
  const { streams, add, run, kept, counted } = keeping({ historyBytes: 600_000 });
  for (const name of ['a', 'b', 'c', 'd']) {
    add(name, 1, 150_000);
    run(1500);
  }
  t.same(['a', 'b', 'c', 'd'].map(kept), ['2 to 1', '1 to 1', '1 to 1', '1 to 1']);
  add('b', 1);
  add('e', 1, 150_000);
  t.same(['b', 'c', 'd', 'e'].map(kept), ['1 to 2', '2 to 1', '1 to 1', '1 to 1']);
  t.same(counted, ['history_evictions_total', 'drops_total', 'history_evictions_total', 'drops_total']);
  t.ok(streams.bytes <= 600_000);
});

t.test('a channel that nobody wrote or asked for is forgotten after a time of its own', async (t) => {
  const { streams, add, run, kept } = keeping({ historyMetaTtlMs: 5000 });
  add('c', 3, 1, RULE.ttlMs - 1000);
  run(4000);
  add('d', 1, 1, RULE.ttlMs - 4000);
  t.equal(streams.size, 2);
  run(2100);
  t.same(['c', 'd'].map(kept), ['nothing', '1 to 1']);
  t.equal(streams.entries, 1);
  run(5000);
  t.equal(streams.size, 0);
  add('heard', 1);
  run(100_000);
  t.equal(kept('heard'), '2 to 1', 'but not while somebody is subscribed to it');
});

t.test('a channel is forgotten, too, where more others are written all the time than one look takes in', async (t) => {
  const { streams, add, run, kept } = keeping({ historyMetaTtlMs: 3000 });
  add('silent', 3, 1, RULE.ttlMs - 1000);
  const busy = Array.from({ length: 12_000 }, (_, i) => `c${i}`);
  for (let seconds = 0; seconds < 7; seconds++) {
    for (const name of busy) add(name, 1);
    run(1000);
  }
  t.same(['silent', 'c0'].map(kept), ['nothing', '1 to 7']);
  t.equal(streams.size, busy.length);
});

t.test('a copy that becomes another one keeps what both have, but nothing from before the oldest epoch', async (t) => {
  const { streams, add, kept } = keeping();
  add('c', 8);
  const stream = streams.get('c');
  const from = (first: number) => [epoch('b-1', first)];
  streams.resetLog(stream, from(1), 6, 7);
  t.equal(kept('c'), '1 to 6');
  t.equal(streams.entries, 6);
  streams.resetLog(stream, from(3), 6, 7);
  t.equal(kept('c'), '3 to 6');
  streams.resetLog(stream, from(1), 0, 20);
  t.equal(kept('c'), '20 to 19');
  t.equal(streams.entries, 0);
  streams.release(stream);
  t.equal(streams.size, 1, 'it has a past');
  streams.drop(stream);
  t.equal(streams.size, 0);
  streams.release(streams.get('x'));
  t.equal(streams.size, 0);
});

t.test('what not all keepers have stays, however much it is, and nothing goes for it', async (t) => {
  const { streams, add, kept } = keeping();
  const stream = streams.get('c');
  stream.lead = new LeaderState('a-1', 0);
  add('c', 12);
  t.equal(kept('c'), '1 to 12');
  for (const [committed, first] of [
    [10, 1],
    [11, 2],
    [12, 3],
  ]) {
    stream.lead.committed = committed;
    streams.trim(stream);
    t.equal(stream.firstOffset, first);
  }
});

t.test('a channel that somebody waits for stays when it is forgotten, without its past', async (t) => {
  const { streams, add } = keeping();
  const dropped: string[] = [];
  streams.dropped = ({ name }) => void dropped.push(name);
  const reasons = { lead: new LeaderState('a-1', 0), replicaReports: new Map(), waitingForLeader: [] };
  for (const [name, reason] of Object.entries(reasons)) {
    t.notOk(streams.holdsAny);
    const stream = streams.get(name);
    Object.assign(stream, { [name]: reason, notifyOffset: 2 });
    add(name, 3);
    t.ok(streams.holdsAny);
    streams.drop(stream);
    t.match(streams.find(name), { lastOffset: 0, notifyOffset: 0, epochHistory: [] });
    streams.release(stream);
    Object.assign(stream, { [name]: null });
    streams.release(stream);
    t.equal(streams.find(name), undefined);
  }
  t.same(dropped, ['lead', 'lead', 'replicaReports', 'replicaReports', 'waitingForLeader', 'waitingForLeader']);
});

t.test('where names alone are too many, the oldest are forgotten, but none that tells who is there', async (t) => {
  const { streams, add, kept, counted } = keeping({ historyBytes: 20_000 });
  streams.rule(streams.get('people'), { size: 10, ttlMs: FOREVER });
  add('people', 1);
  for (let i = 0; i < 300; i++) add(`c${i}`, 1);
  t.same(['people', 'c0', 'c299'].map(kept), ['1 to 1', 'nothing', '2 to 1']);
  t.ok(streams.bytes <= 20_000);
  t.ok(streams.size > 100);
  t.equal(counted.length, 600);
});
