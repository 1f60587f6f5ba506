/** What an outbox hands to its link, and when; what it counts and answers: outbox.test.ts. */
import t from 'tap';
import type { ControlFrame, DataFrame, Frame } from '../../../src/core/frames/index.js';
import type { PublishResult } from '../../../src/core/message.js';
import { Outbox } from '../../../src/core/peers/outbox.js';
import { PublishTracker } from '../../../src/core/peers/publish-tracker.js';

const control = (id: number): ControlFrame => ({ kind: 'leaseAck', id });
const loose = (id: number): DataFrame => ({ kind: 'canary', id });

/** An outbox in a session. `sent` has each batch as its lane and its frames; lanes in `full` take one batch, and no more. */
function laned(limits = { queueFrames: 10_000, queueBytes: 1e9 }) {
  const sent: { lane: string; frames: readonly Frame[] }[] = [];
  const full = new Set<string>();
  const links = {
    dial: () => 1,
    close: () => {},
    send: (_link: number, lane: string, frames: readonly Frame[]) => {
      sent.push({ lane, frames: [...frames] });
      return !full.has(lane);
    },
  };
  let wakes = 0;
  const outbox = new Outbox('peer', 7, limits, links, () => void wakes++);
  const results: PublishResult[] = [];
  const row = { lastCount: 5 };
  const publish = (bytes = 1, channel = 'c'): boolean => {
    const pending = new PublishTracker((result) => results.push(result));
    const taken = outbox.publish({ channel, binary: false, data: new Uint8Array(bytes) }, pending, row);
    pending.settle(0, 0, 'self');
    return taken;
  };
  outbox.sessionBegins(0, 0);
  outbox.flush(1, 0);
  sent.length = 0;
  wakes = 0;
  const woken = (): number => {
    const before = wakes;
    wakes = 0;
    return before;
  };
  const batches = (): string[] =>
    sent.splice(0).map(({ lane, frames }) => `${lane}: ${frames.map((frame) => frame.kind).join(' ')}`);
  return { outbox, sent, full, results, row, publish, woken, batches };
}

t.test(
  'what waits asks for the end of the turn, and leaves then as one batch for each lane, small frames first',
  async (t) => {
    const { outbox, publish, woken, batches } = laned();
    publish();
    t.equal(woken(), 1);
    outbox.sendUnsequenced(loose(1));
    t.equal(woken(), 1);
    outbox.sendControl(control(1));
    t.equal(woken(), 1);
    t.equal(outbox.waiting, 2);
    outbox.flush(1, 0);
    t.same(batches(), ['control: leaseAck', 'data: canary publish']);
    t.equal(outbox.waiting, 0);
    outbox.flush(1, 0);
    t.same(batches(), [], 'nothing is left');
  },
);

t.test('a full lane holds back what is its own alone, and since when is known', async (t) => {
  const { outbox, full, publish, woken, batches } = laned();
  full.add('control');
  outbox.sendControl(control(1));
  outbox.flush(1, 10);
  t.equal(outbox.stalledSince, 10);
  t.ok(outbox.takesData);
  full.add('data');
  publish();
  outbox.sendControl(control(2));
  outbox.flush(1, 20);
  publish();
  outbox.flush(1, 30);
  t.same(batches(), ['control: leaseAck', 'data: publish']);
  t.equal(outbox.stalledSince, 10, 'the one that was first');
  t.notOk(outbox.takesData);
  full.clear();
  woken();
  outbox.drained('control');
  t.equal(woken(), 1);
  t.equal(outbox.stalledSince, 20);
  outbox.flush(1, 40);
  t.same(batches(), ['control: leaseAck']);
  outbox.drained('data');
  outbox.flush(1, 50);
  t.same(batches(), ['data: publish']);
});

t.test('a full lane on which something is still answered is slow, not stalled', async (t) => {
  const { outbox, full, publish } = laned();
  full.add('data');
  publish();
  publish();
  outbox.flush(1, 10);
  t.equal(outbox.stalledSince, 10);
  outbox.answered(9000);
  t.equal(outbox.stalledSince, 9000);
  outbox.drained('data');
  outbox.answered(9001);
  t.equal(outbox.stalledSince, null);
});

t.test('a batch has at most 4,096 publishes, and ends with the one that makes a megabyte full', async (t) => {
  const { outbox, sent, publish } = laned();
  const lengths = (): number[] => sent.splice(0).map(({ frames }) => frames.length);
  for (let i = 0; i < 5000; i++) publish();
  outbox.flush(1, 0);
  t.same(lengths(), [4096, 904]);
  for (let i = 0; i < 5; i++) publish(524_288);
  outbox.flush(1, 0);
  t.same(lengths(), [2, 2, 1]);
});

t.test('a publish takes 64 bytes beside its own until it is acknowledged; what does not fit is refused', async (t) => {
  const { outbox, publish } = laned({ queueFrames: 100, queueBytes: 300 });
  t.ok(publish(135));
  t.ok(publish(35));
  t.equal(outbox.bytes, 300);
  t.notOk(publish(0));
  outbox.flush(1, 0);
  t.ok(outbox.delivered(1, [1, 1, 0]));
  t.equal(outbox.bytes, 164, 'half of it was free, and there was room to say what was refused');
  t.notOk(publish(100));
  outbox.flush(1, 0);
  t.ok(outbox.delivered(2, [2, 0, 0]));
  t.equal(outbox.bytes, 64);
  t.equal(outbox.frames, 1);
  t.equal(outbox.refused, 2);
});

t.test(
  'a queue that was full takes nothing until half of it is free, so that a slow link makes few gaps',
  async (t) => {
    const { outbox, sent, publish } = laned({ queueFrames: 10, queueBytes: 1e9 });
    for (let i = 0; i < 11; i++) publish();
    outbox.flush(1, 0);
    // Twice as many are published as the link carries.
    for (let i = 0; i < 100; i++) {
      outbox.delivered(i + 1, [1, 1, 0]);
      publish();
      publish();
      outbox.flush(1, 0);
    }
    const frames = sent.flatMap((batch) => batch.frames);
    const gaps = frames.filter(({ kind }) => kind === 'dropped').length;
    t.ok(gaps >= 8 && gaps <= 12, `${gaps} gaps for ${outbox.refused} refused`);
    t.ok(outbox.refused > 80);
  },
);

t.test('of too many refused publishes the channels are not named', async (t) => {
  const { outbox, sent, publish } = laned({ queueFrames: 1, queueBytes: 1e9 });
  for (const [channels, named] of [
    [64, 64],
    [65, 0],
  ]) {
    publish();
    for (let i = 0; i < channels; i++) publish(1, `c${i}`);
    outbox.flush(1, 0);
    outbox.delivered(outbox.lastSeq, [1, 0, 0]);
    sent.length = 0;
    outbox.flush(1, 0);
    const [dropped] = sent[0].frames;
    t.match(dropped, { kind: 'dropped', count: channels });
    t.equal(dropped.kind === 'dropped' && dropped.channels.length, named);
    outbox.delivered(outbox.lastSeq, [1, 0, 0]);
  }
});

t.test('thousands of publishes under way keep their order, their numbers and their counts', async (t) => {
  const { outbox, results, publish } = laned();
  let first = 1;
  for (let round = 0; round < 6; round++) {
    for (let i = 0; i < 900; i++) publish();
    outbox.flush(1, 0);
    t.ok(outbox.delivered(first, [700, round, 1]));
    first += 700;
    t.equal(outbox.frames, 200 * (round + 1));
    t.equal(outbox.lastSeq, 900 * (round + 1));
  }
  t.equal(results.length, 4200);
  t.same(
    [0, 699, 700, 4199].map((i) => results[i].success),
    [0, 0, 1, 5],
  );
});

t.test('who does not answer counts with as many subscribers as it had last', async (t) => {
  const { outbox, results, row, publish } = laned();
  publish();
  t.ok(outbox.expire(100, 1000));
  publish();
  outbox.flush(1, 200);
  t.ok(outbox.expire(1100, 1000), 'there is a later one');
  t.same(results, [{ success: 0, fail: 5, unconfirmed: ['peer'] }]);
  outbox.delivered(1, [1, 2, 1]);
  t.equal(row.lastCount, 3);
  t.notOk(outbox.expire(2100, 1000));
  t.match(results[1], { fail: 3 });
});

t.test(
  'what comes again in a new session, or not at all, says nothing of how many subscribers there are',
  async (t) => {
    const { outbox, row, publish } = laned();
    publish();
    publish();
    outbox.flush(1, 0);
    outbox.sessionLost();
    outbox.sessionBegins(7, 1);
    outbox.flush(2, 0);
    t.ok(outbox.delivered(2, [1, 0, 0]));
    publish();
    outbox.giveUp();
    t.equal(row.lastCount, 5);
  },
);

t.test(
  'what waited for a peer that does not come back is given up, and the next session begins behind it',
  async (t) => {
    const { outbox, sent, publish } = laned();
    publish();
    outbox.sendControl(control(1));
    outbox.sendUnsequenced(loose(1));
    outbox.sessionLost();
    t.equal(outbox.waiting, 0);
    t.equal(outbox.frames, 1);
    outbox.giveUp();
    t.same([outbox.frames, outbox.bytes], [0, 0]);
    outbox.sessionBegins(7, 0);
    publish();
    outbox.flush(2, 0);
    t.match(sent[0].frames, [
      { kind: 'sequenceStart', epoch: 7, first: 2 },
      { kind: 'publish', seq: 2 },
    ]);
  },
);
