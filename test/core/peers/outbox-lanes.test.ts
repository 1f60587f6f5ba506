/** Tests when an outbox writes to its link. Acknowledgements and counts are tested in outbox.test.ts. */
import t from 'tap';
import type { ControlFrame, DataFrame, Frame } from '../../../src/core/frames/index.js';
import type { PublishResult } from '../../../src/core/message/outcome.js';
import { Outbox } from '../../../src/core/peers/outbox.js';
import { PublishTracker } from '../../../src/core/peers/publish-tracker.js';

const control = (id: number): ControlFrame => ({ kind: 'leaseAck', id });
const unsequenced = (id: number): DataFrame => ({ kind: 'canary', id });

/**
 * Creates an outbox with an open session. `sent` records each batch. A lane in `full` reports backpressure after each
 * batch.
 */
function createOutbox(limits = { queueFrames: 10_000, queueBytes: 1e9 }) {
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
  'Outbox: requests a flush for queued frames and sends one batch per lane, unsequenced frames first',
  async (t) => {
    const { outbox, publish, woken, batches } = createOutbox();
    publish();
    t.equal(woken(), 1);
    outbox.sendUnsequenced(unsequenced(1));
    t.equal(woken(), 1);
    outbox.sendControl(control(1));
    t.equal(woken(), 1);
    t.equal(outbox.waiting, 2);
    outbox.flush(1, 0);
    t.strictSame(batches(), ['control: leaseAck', 'data: canary publish']);
    t.equal(outbox.waiting, 0);
    outbox.flush(1, 0);
    t.strictSame(batches(), [], 'the second flush sends nothing');
  },
);

t.test('Outbox: a full lane holds back only its own frames and records when it stalled', async (t) => {
  const { outbox, full, publish, woken, batches } = createOutbox();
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
  t.strictSame(batches(), ['control: leaseAck', 'data: publish']);
  t.equal(outbox.stalledSince, 10, 'the earlier stall time is reported');
  t.notOk(outbox.takesData);
  full.clear();
  woken();
  outbox.drained('control');
  t.equal(woken(), 1);
  t.equal(outbox.stalledSince, 20);
  outbox.flush(1, 40);
  t.strictSame(batches(), ['control: leaseAck']);
  outbox.drained('data');
  outbox.flush(1, 50);
  t.strictSame(batches(), ['data: publish']);
});

t.test('Outbox: a response from the peer restarts the stall time of a full data lane', async (t) => {
  const { outbox, full, publish } = createOutbox();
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

t.test('Outbox: ends a batch at 4,096 publishes or when it reaches 1 MiB', async (t) => {
  const { outbox, sent, publish } = createOutbox();
  const lengths = (): number[] => sent.splice(0).map(({ frames }) => frames.length);
  for (let i = 0; i < 5000; i++) publish();
  outbox.flush(1, 0);
  t.strictSame(lengths(), [4096, 904]);
  for (let i = 0; i < 5; i++) publish(524_288);
  outbox.flush(1, 0);
  t.strictSame(lengths(), [2, 2, 1]);
});

t.test(
  'Outbox: charges 64 bytes of overhead per unacknowledged publish and refuses publishes over the limit',
  async (t) => {
    const { outbox, publish } = createOutbox({ queueFrames: 100, queueBytes: 300 });
    t.ok(publish(135));
    t.ok(publish(35));
    t.equal(outbox.bytes, 300);
    t.notOk(publish(0));
    outbox.flush(1, 0);
    t.ok(outbox.delivered(1, [1, 1, 0]));
    t.equal(outbox.bytes, 164, 'a dropped frame is queued once half of the queue is free');
    t.notOk(publish(100));
    outbox.flush(1, 0);
    t.ok(outbox.delivered(2, [2, 0, 0]));
    t.equal(outbox.bytes, 64);
    t.equal(outbox.frames, 1);
    t.equal(outbox.refused, 2);
  },
);

t.test(
  'Outbox: refuses publishes after an overflow until half of the queue is free, so that a slow link causes few gaps',
  async (t) => {
    const { outbox, sent, publish } = createOutbox({ queueFrames: 10, queueBytes: 1e9 });
    for (let i = 0; i < 11; i++) publish();
    outbox.flush(1, 0);
    // Publish at twice the rate of the link.
    for (let i = 0; i < 100; i++) {
      outbox.delivered(i + 1, [1, 1, 0]);
      publish();
      publish();
      outbox.flush(1, 0);
    }
    const frames = sent.flatMap((batch) => batch.frames);
    const gaps = frames.filter(({ kind }) => kind === 'dropped').length;
    t.ok(gaps >= 8 && gaps <= 12, `${gaps} gaps for ${outbox.refused} refused publishes`);
    t.ok(outbox.refused > 80);
  },
);

t.test('Outbox: omits the channel names from a dropped frame for more than 64 publishes', async (t) => {
  const { outbox, sent, publish } = createOutbox({ queueFrames: 1, queueBytes: 1e9 });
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

t.test('Outbox: preserves the order, sequence numbers and counts of thousands of in-flight publishes', async (t) => {
  const { outbox, results, publish } = createOutbox();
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
  t.strictSame(
    [0, 699, 700, 4199].map((i) => results[i].success),
    [0, 0, 1, 5],
  );
});

t.test("Outbox: counts a timed-out publish as failed for the peer's last known number of subscribers", async (t) => {
  const { outbox, results, row, publish } = createOutbox();
  publish();
  t.ok(outbox.expire(100, 1000));
  publish();
  outbox.flush(1, 200);
  t.ok(outbox.expire(1100, 1000), 'a later publish is still pending');
  t.strictSame(results, [{ kind: 'accepted', success: 0, fail: 5, unconfirmed: ['peer'] }]);
  outbox.delivered(1, [1, 2, 1]);
  t.equal(row.lastCount, 3);
  t.notOk(outbox.expire(2100, 1000));
  t.match(results[1], { fail: 3 });
});

t.test('Outbox: resent and discarded publishes do not update the last known subscriber count', async (t) => {
  const { outbox, row, publish } = createOutbox();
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
});

t.test('Outbox: starts the next session after the publishes that were discarded', async (t) => {
  const { outbox, sent, publish } = createOutbox();
  publish();
  outbox.sendControl(control(1));
  outbox.sendUnsequenced(unsequenced(1));
  outbox.sessionLost();
  t.equal(outbox.waiting, 0);
  t.equal(outbox.frames, 1);
  outbox.giveUp();
  t.strictSame([outbox.frames, outbox.bytes], [0, 0]);
  outbox.sessionBegins(7, 0);
  publish();
  outbox.flush(2, 0);
  t.match(sent[0].frames, [
    { kind: 'sequenceStart', epoch: 7, first: 2 },
    { kind: 'publish', seq: 2 },
  ]);
});
