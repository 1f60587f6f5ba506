import t from 'tap';
import { ReadPacer } from '../../../../src/core/history/client/read-pacer.js';
import { SharedReads } from '../../../../src/core/history/client/shared-reads.js';
import { convertOnce, share } from '../../../../src/core/util/shared-value.js';

/** `turn` runs one iteration of the event loop. */
function setup() {
  const timers = new Set();
  const deferred = [];
  const clock = {
    time: 0,
    now: () => clock.time,
    defer: (fn) => deferred.push(fn),
    after(ms, fn) {
      const timer = { at: clock.time + ms, fn };
      timers.add(timer);
      return () => timers.delete(timer);
    },
  };
  const turn = (ms = 2) => {
    clock.time += ms;
    for (const timer of [...timers]) if (timer.at <= clock.time && timers.delete(timer)) timer.fn();
    for (const fn of deferred.splice(0)) fn();
  };
  const reads = new SharedReads(clock, new ReadPacer(clock));
  const [requests, results] = [[], []];
  const start = (respond, isAbandoned) => requests.push({ respond, isAbandoned });
  const read = (count, query = {}, done = (result) => results.push(result)) =>
    Array.from({ length: count }, () => reads.read({ key: 'a', start, weigh: ({ weight }) => weight, ...query }, done));
  return { clock, turn, reads, requests, results, read };
}

t.test('SharedReads: 2,000 callers share one request and one encoding, and few are served per iteration', async (t) => {
  const { turn, reads, requests, read } = setup();
  let [encodings, served] = [0, 0];
  const encode = () => ++encodings;
  read(2000, {}, (result) => convertOnce(result, encode) && served++);
  turn();
  requests[0].respond({ weight: 2000 });
  turn();
  t.equal(served, 5);
  for (let i = 0; i < 400; i++) turn();
  t.strictSame([requests.length, encodings, served, reads.lines.size], [1, 1, 2000, 0]);
});

t.test('SharedReads: later callers share the next read, which follows a large one after a pause', async (t) => {
  const { turn, requests, results, read } = setup();
  for (let i = 0; i < 3; i++) {
    read(1);
    turn();
  }
  requests[0].respond({ weight: 2000 });
  turn();
  turn(30);
  t.equal(requests.length, 1);
  turn(10);
  requests[1].respond({ weight: 1 });
  t.strictSame(results, [{ weight: 2000 }, { weight: 1 }, { weight: 1 }]);
});

t.test('SharedReads: a query can set a pause, which also groups the callers that arrive later', async (t) => {
  const { turn, requests, read } = setup();
  read(1, { pauseMs: () => 100 });
  turn();
  requests[0].respond({ weight: 0 });
  read(1);
  turn(99);
  t.equal(requests.length, 1);
  turn();
  t.equal(requests.length, 2);
});

t.test('SharedReads: an unanswered read delays the next for 250 ms, unless the query overlaps', async (t) => {
  const { turn, requests, read } = setup();
  for (let i = 0; i < 2; i++) {
    read(1);
    read(1, { key: 'b', overlaps: true });
    turn();
  }
  t.equal(requests.length, 3);
  turn(250);
  t.equal(requests.length, 4);
});

t.test('SharedReads: a crowd delays no other read, and slow callers end a slice early', async (t) => {
  const { clock, turn, requests, results, read } = setup();
  let served = 0;
  read(100, {}, () => served++ + clock.time++);
  read(1, { key: 'large' });
  read(1, { key: 'small' });
  turn();
  for (const [i, weight] of [0, 2000, 1].entries()) requests[i].respond({ weight });
  t.strictSame(results, [{ weight: 1 }]);
  turn();
  t.strictSame([served, results.length], [2, 2]);
  turn(160);
  t.equal(served, 12, 'a busy node gives the callers a share of its time');
});

t.test('SharedReads: the results that wait have a memory limit', async (t) => {
  const { turn, requests, results, read } = setup();
  for (let key = 0; key < 7; key++) read(3, { key: `${key}` });
  turn();
  for (const { respond } of requests) respond({ weight: 10_000 });
  t.equal(results.length, 6);
});

t.test('SharedReads: a crowd is still paced when large reads exceed the memory limit', async (t) => {
  const { turn, requests, results, read } = setup();
  read(2000);
  for (let key = 0; key < 7; key++) read(1, { key: `${key}` });
  turn();
  for (const [i, weight] of [2000, ...Array(6).fill(10_000), 60_000].entries()) requests[i].respond({ weight });
  t.equal(results.filter(({ weight }) => weight === 2000).length, 0);
  t.equal(results.length, 3, 'reads with one caller are completed instead');
});

t.test('SharedReads: an exception, a cancellation and a stop lose no caller', async (t) => {
  const { turn, reads, requests, results, read } = setup();
  const [first] = read(1, {}, () => JSON.parse(''));
  const others = read(99);
  turn();
  for (const cancel of others) cancel();
  t.equal(requests[0].isAbandoned(), false);
  first();
  t.equal(requests[0].isAbandoned(), true);
  requests[0].respond({ weight: 2000 });
  t.throws(turn, SyntaxError);
  turn();
  t.equal(results.length, 5);
  read(100);
  reads.stop();
  requests[1].respond({ weight: 0 });
  t.equal(results.length, 199);
});

t.test('convertOnce: keeps a limited number of conversions, and only those of shared values', async (t) => {
  const isKept = (value, format) => convertOnce(value, () => ({}), format) === convertOnce(value, () => null, format);
  const value = {};
  t.equal(isKept(value, 0), false);
  share(value);
  t.equal(Array.from({ length: 20 }, (_, format) => isKept(value, format)).filter(Boolean).length, 8);
  t.equal(isKept(convertOnce(value, null, 0), 'bytes'), true);
});
