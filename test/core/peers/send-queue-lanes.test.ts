/** Tests when a send queue writes to its link. Acknowledgements and counts are tested in send-queue.test.ts. */
import t from 'tap';
import type { ControlFrame, DataFrame, Frame } from '../../../src/core/frames/index.js';
import type { PublishResult } from '../../../src/core/message/outcome.js';
import { PublishTracker } from '../../../src/core/peers/publish-tracker.js';
import { SendQueue } from '../../../src/core/peers/send-queue.js';

const control = (id: number): ControlFrame => ({ kind: 'leaseAck', id });
const unsequenced = (id: number): DataFrame => ({ kind: 'canary', id });

/**
 * Creates a send queue with an open session. `sent` records each batch. A lane in `full` reports backpressure after each
 * batch.
 */
function createSendQueue(limits = { queueFrames: 10_000, queueBytes: 1e9 }) {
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
  const sendQueue = new SendQueue('peer', 7, limits, links, () => void wakes++);
  const results: PublishResult[] = [];
  const row = { lastCount: 5 };
  const publish = (bytes = 1, channel = 'c'): boolean => {
    const pending = new PublishTracker((result) => results.push(result));
    const taken = sendQueue.publish({ channel, binary: false, data: new Uint8Array(bytes) }, pending, row);
    pending.settle(0, 0, 'self');
    return taken;
  };
  sendQueue.sessionBegins(0, 0);
  sendQueue.flush(1, 0);
  sent.length = 0;
  wakes = 0;
  const woken = (): number => {
    const before = wakes;
    wakes = 0;
    return before;
  };
  const batches = (): string[] =>
    sent.splice(0).map(({ lane, frames }) => `${lane}: ${frames.map((frame) => frame.kind).join(' ')}`);
  return { sendQueue, sent, full, results, row, publish, woken, batches };
}

t.test(
  'SendQueue: requests a flush for queued frames and sends one batch per lane, unsequenced frames first',
  async (t) => {
    const { sendQueue, publish, woken, batches } = createSendQueue();
    publish();
    t.equal(woken(), 1);
    sendQueue.sendUnsequenced(unsequenced(1));
    t.equal(woken(), 1);
    sendQueue.sendControl(control(1));
    t.equal(woken(), 1);
    t.equal(sendQueue.waiting, 2);
    sendQueue.flush(1, 0);
    t.strictSame(batches(), ['control: leaseAck', 'data: canary publish']);
    t.equal(sendQueue.waiting, 0);
    sendQueue.flush(1, 0);
    t.strictSame(batches(), [], 'the second flush sends nothing');
  },
);

t.test('SendQueue: a full lane holds back only its own frames and records when it stalled', async (t) => {
  const { sendQueue, full, publish, woken, batches } = createSendQueue();
  full.add('control');
  sendQueue.sendControl(control(1));
  sendQueue.flush(1, 10);
  t.equal(sendQueue.stalledSince, 10);
  t.ok(sendQueue.takesData);
  full.add('data');
  publish();
  sendQueue.sendControl(control(2));
  sendQueue.flush(1, 20);
  publish();
  sendQueue.flush(1, 30);
  t.strictSame(batches(), ['control: leaseAck', 'data: publish']);
  t.equal(sendQueue.stalledSince, 10, 'the earlier stall time is reported');
  t.notOk(sendQueue.takesData);
  full.clear();
  woken();
  sendQueue.drained('control');
  t.equal(woken(), 1);
  t.equal(sendQueue.stalledSince, 20);
  sendQueue.flush(1, 40);
  t.strictSame(batches(), ['control: leaseAck']);
  sendQueue.drained('data');
  sendQueue.flush(1, 50);
  t.strictSame(batches(), ['data: publish']);
});

t.test('SendQueue: a response from the peer restarts the stall time of a full data lane', async (t) => {
  const { sendQueue, full, publish } = createSendQueue();
  full.add('data');
  publish();
  publish();
  sendQueue.flush(1, 10);
  t.equal(sendQueue.stalledSince, 10);
  sendQueue.answered(9000);
  t.equal(sendQueue.stalledSince, 9000);
  sendQueue.drained('data');
  sendQueue.answered(9001);
  t.equal(sendQueue.stalledSince, null);
});

t.test('SendQueue: ends a batch at 4,096 publishes or when it reaches 1 MiB', async (t) => {
  const { sendQueue, sent, publish } = createSendQueue();
  const lengths = (): number[] => sent.splice(0).map(({ frames }) => frames.length);
  for (let i = 0; i < 5000; i++) publish();
  sendQueue.flush(1, 0);
  t.strictSame(lengths(), [4096, 904]);
  for (let i = 0; i < 5; i++) publish(524_288);
  sendQueue.flush(1, 0);
  t.strictSame(lengths(), [2, 2, 1]);
});

t.test(
  'SendQueue: charges 64 bytes of overhead per unacknowledged publish and refuses publishes over the limit',
  async (t) => {
    const { sendQueue, publish } = createSendQueue({ queueFrames: 100, queueBytes: 300 });
    t.ok(publish(135));
    t.ok(publish(35));
    t.equal(sendQueue.bytes, 300);
    t.notOk(publish(0));
    sendQueue.flush(1, 0);
    t.ok(sendQueue.delivered(1, [1, 1, 0]));
    t.equal(sendQueue.bytes, 164, 'a dropped frame is queued once half of the queue is free');
    t.notOk(publish(100));
    sendQueue.flush(1, 0);
    t.ok(sendQueue.delivered(2, [2, 0, 0]));
    t.equal(sendQueue.bytes, 64);
    t.equal(sendQueue.frames, 1);
    t.equal(sendQueue.refused, 2);
  },
);

t.test(
  'SendQueue: refuses publishes after an overflow until half of the queue is free, so that a slow link causes few gaps',
  async (t) => {
    const { sendQueue, sent, publish } = createSendQueue({ queueFrames: 10, queueBytes: 1e9 });
    for (let i = 0; i < 11; i++) publish();
    sendQueue.flush(1, 0);
    // Publish at twice the rate of the link.
    for (let i = 0; i < 100; i++) {
      sendQueue.delivered(i + 1, [1, 1, 0]);
      publish();
      publish();
      sendQueue.flush(1, 0);
    }
    const frames = sent.flatMap((batch) => batch.frames);
    const gaps = frames.filter(({ kind }) => kind === 'dropped').length;
    t.ok(gaps >= 8 && gaps <= 12, `${gaps} gaps for ${sendQueue.refused} refused publishes`);
    t.ok(sendQueue.refused > 80);
  },
);

t.test('SendQueue: omits the channel names from a dropped frame for more than 64 publishes', async (t) => {
  const { sendQueue, sent, publish } = createSendQueue({ queueFrames: 1, queueBytes: 1e9 });
  for (const [channels, named] of [
    [64, 64],
    [65, 0],
  ]) {
    publish();
    for (let i = 0; i < channels; i++) publish(1, `c${i}`);
    sendQueue.flush(1, 0);
    sendQueue.delivered(sendQueue.lastSeq, [1, 0, 0]);
    sent.length = 0;
    sendQueue.flush(1, 0);
    const [dropped] = sent[0].frames;
    t.match(dropped, { kind: 'dropped', count: channels });
    t.equal(dropped.kind === 'dropped' && dropped.channels.length, named);
    sendQueue.delivered(sendQueue.lastSeq, [1, 0, 0]);
  }
});

t.test('SendQueue: preserves the order, sequence numbers and counts of thousands of in-flight publishes', async (t) => {
  const { sendQueue, results, publish } = createSendQueue();
  let first = 1;
  for (let round = 0; round < 6; round++) {
    for (let i = 0; i < 900; i++) publish();
    sendQueue.flush(1, 0);
    t.ok(sendQueue.delivered(first, [700, round, 1]));
    first += 700;
    t.equal(sendQueue.frames, 200 * (round + 1));
    t.equal(sendQueue.lastSeq, 900 * (round + 1));
  }
  t.equal(results.length, 4200);
  t.strictSame(
    [0, 699, 700, 4199].map((i) => results[i].success),
    [0, 0, 1, 5],
  );
});

t.test("SendQueue: counts a timed-out publish as failed for the peer's last known number of subscribers", async (t) => {
  const { sendQueue, results, row, publish } = createSendQueue();
  publish();
  t.ok(sendQueue.expire(100, 1000));
  publish();
  sendQueue.flush(1, 200);
  t.ok(sendQueue.expire(1100, 1000), 'a later publish is still pending');
  t.strictSame(results, [{ kind: 'accepted', success: 0, fail: 5, unconfirmed: ['peer'] }]);
  sendQueue.delivered(1, [1, 2, 1]);
  t.equal(row.lastCount, 3);
  t.notOk(sendQueue.expire(2100, 1000));
  t.match(results[1], { fail: 3 });
});

t.test('SendQueue: resent and discarded publishes do not update the last known subscriber count', async (t) => {
  const { sendQueue, row, publish } = createSendQueue();
  publish();
  publish();
  sendQueue.flush(1, 0);
  sendQueue.sessionLost();
  sendQueue.sessionBegins(7, 1);
  sendQueue.flush(2, 0);
  t.ok(sendQueue.delivered(2, [1, 0, 0]));
  publish();
  sendQueue.giveUp();
  t.equal(row.lastCount, 5);
});

t.test('SendQueue: starts the next session after the publishes that were discarded', async (t) => {
  const { sendQueue, sent, publish } = createSendQueue();
  publish();
  sendQueue.sendControl(control(1));
  sendQueue.sendUnsequenced(unsequenced(1));
  sendQueue.sessionLost();
  t.equal(sendQueue.waiting, 0);
  t.equal(sendQueue.frames, 1);
  sendQueue.giveUp();
  t.strictSame([sendQueue.frames, sendQueue.bytes], [0, 0]);
  sendQueue.sessionBegins(7, 0);
  publish();
  sendQueue.flush(2, 0);
  t.match(sent[0].frames, [
    { kind: 'sequenceStart', epoch: 7, first: 2 },
    { kind: 'publish', seq: 2 },
  ]);
});
