import assert from 'node:assert/strict';
import t from 'tap';
import type { Outcome } from '../../src/outbox/format.js';
import { CENTRIFUGO_FORMAT } from '../../src/outbox/formats/centrifugo.js';
import { type Entry, RowQueue } from '../../src/outbox/queue.js';
import fc from '../support/property.js';

const CONFIRMED: Outcome = { kind: 'confirmed', isDeduplicated: true, allowsOrderedBatch: true };
const RETRY: Outcome = { kind: 'retry', problem: 'timeout' };

/** A queue with a table of rows. Each letter of a row's description is a channel, and `!` makes it a barrier. */
function setUp(descriptions: string[], bytes = 10) {
  const queue = new RowQueue();
  const rows = descriptions.map((text, i) => {
    const call = { channels: [...text.replace('!', '')], isBarrier: text.includes('!') };
    return { id: String(i), bytes, call };
  });
  const table = new Set(rows);
  return {
    queue,
    rows,
    table,
    read(now = 0, meanwhile = () => {}) {
      const excluded = queue.exclusions(now);
      meanwhile();
      const page = () => [...table].filter(({ id }) => !excluded.ids.includes(id)).slice(0, 3);
      while (queue.hasRoom && queue.add(page(), ({ call }) => call, excluded));
    },
    send: () => queue.ready().map((entry) => Object.assign(entry, { isSent: true })),
    save(now = 0) {
      for (const { row, outcome } of queue.finished()) if (outcome.kind !== 'retry') table.delete(row);
      queue.saved(queue.finished(), now);
    },
  };
}

const idsOf = (entries: Entry[]) => entries.map(({ row }) => Number(row.id));

t.test('RowQueue: sends every row, and only after the earlier barriers and rows of its channels', async (t) => {
  const descriptions = fc.array(fc.constantFrom('a', 'a', 'b', 'c', 'ab', 'bc', '!', '!a'), { minLength: 10 });
  const steps = fc.array(fc.constantFrom('read', 'confirm', 'retry', 'confirmFirst', 'save', 'pause'), {
    minLength: 40,
  });
  const property = fc.property(descriptions, steps, fc.constantFrom(10, 1_500_000), (descriptions, steps, bytes) => {
    const { queue, rows, table, read, send, save } = setUp(descriptions, bytes);
    const confirmed = new Set();
    const inFlight: Entry[][] = [];
    let now = 0;
    const respond = (batch: Entry[] | undefined, successes: number) => {
      for (const [i, entry] of (batch ?? []).entries()) {
        if (i < successes) confirmed.add(entry.row);
        queue.finish(entry, i < successes ? CONFIRMED : RETRY);
      }
    };
    const actions = {
      read: () => read(now, actions.confirm),
      confirm: () => respond(inFlight.pop(), rows.length),
      confirmFirst: () => respond(inFlight.pop(), 1),
      retry: () => respond(inFlight.shift(), 0),
      save: () => save(now),
      pause: () => queue.removeUnsent(),
    };
    for (const [i, step] of [...steps, ...[0, ...rows].flatMap(() => ['save', 'read', 'confirm']), 'save'].entries()) {
      now += i < steps.length ? 30 : 5000;
      actions[step]();
      for (const first of send()) {
        const batch: Entry[] = [];
        inFlight.push(batch);
        for (const entry of [first, ...(first.call.isBarrier ? [] : queue.successors(first, 3))]) {
          assert(
            !confirmed.has(entry.row) && !inFlight.flat().some(({ row }) => row === entry.row),
            'a row is sent twice',
          );
          for (const earlier of rows.slice(0, Number(entry.row.id)))
            if (earlier.call.isBarrier || earlier.call.channels.some((name) => entry.call.channels.includes(name)))
              assert(
                confirmed.has(earlier) || batch.some(({ row }) => row === earlier),
                `row ${entry.row.id} overtakes row ${earlier.id}`,
              );
          batch.push(Object.assign(entry, { isSent: true }));
        }
      }
    }
    assert.equal(table.size, 0);
  });
  t.doesNotThrow(() => fc.assert(property));
});

t.test('RowQueue: a barrier waits for a first attempt, but not for a failing channel', async (t) => {
  const { queue, read, send, save } = setUp(['a', 'a', '!', 'b']);
  read();
  const first = send();
  t.strictSame(idsOf(first), [0]);
  queue.finish(first[0], RETRY);
  save();
  t.strictSame(idsOf(send()), [2]);
});

t.test("RowQueue: of Centrifugo's barriers, only subscribe waits for its failing channel", async (t) => {
  for (const method of ['subscribe', 'unsubscribe', 'disconnect', 'refresh']) {
    const { queue, rows, read, send, save } = setUp(['a', '!']);
    rows[1].call = CENTRIFUGO_FORMAT.parse({ method, payload: '{"user":"ann","channel":"a"}' }, 'key');
    read();
    queue.finish(send()[0], RETRY);
    save();
    t.strictSame(idsOf(send()), method === 'subscribe' ? [] : [1], method);
  }
});

t.test('RowQueue: a row that is not deduplicated holds its channel until its outcome is saved', async (t) => {
  const { queue, read, send, save } = setUp(['a', 'a']);
  read();
  queue.finish(send()[0], { kind: 'confirmed', isDeduplicated: false });
  t.strictSame(send(), []);
  save();
  t.strictSame(idsOf(send()), [1]);
});

t.test('RowQueue: an ordered batch ends before a barrier or a row of several channels', async (t) => {
  for (const obstacle of ['!', '!a', 'ab']) {
    const { queue, read, send } = setUp(['a', 'a', 'a', obstacle, 'a']);
    read();
    const [first] = send();
    t.strictSame(queue.successors(first, 10), [], 'the first row is sent alone');
    queue.finish(first, CONFIRMED);
    t.strictSame(idsOf(queue.successors(send()[0], 10)), [2], obstacle);
  }
});

t.test('RowQueue: asks for more rows of a backlog before the channel is empty', async (t) => {
  const { queue, read, send } = setUp(Array(10).fill('a'), 1 << 19);
  read();
  for (const expected of [false, false, true]) {
    queue.finish(send()[0], CONFIRMED);
    t.equal(queue.isRefillDue, expected);
  }
  read();
  t.strictSame(idsOf(queue.successors(send()[0], 10)), [4, 5, 6, 7]);
  t.equal(queue.isRefillDue, false);
});

t.test('RowQueue: limits the channels that it takes from one read', async (t) => {
  const { queue, rows, send } = setUp(Array(200).fill(''));
  const parse = ({ id }) => ({ channels: Array.from({ length: 1000 }, (_, i) => `${id}:${i}`) });
  queue.add(rows, parse, queue.exclusions(0));
  t.equal(send().length, 50);
  t.equal(queue.hasRoom, false);
});

t.test('RowQueue: stops reading at its byte limit', async (t) => {
  const { read, send } = setUp([...'abcdefghijkl'], 3 << 20);
  read();
  t.equal(send().length, 6);
});
