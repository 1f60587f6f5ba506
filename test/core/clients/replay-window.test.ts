import t from 'tap';
import { frameBytesOf, ReplayWindow } from '../../../src/core/clients/replay-window.js';
import { sendPage } from '../../../src/core/history/client/page-sender.js';
import { testClock } from '../test-clock.js';

const MESSAGE = { channel: 'inbox', data: new Uint8Array(1000), binary: false };

/** Replays messages over a link in virtual time. */
function replay(count: number, kilobits: number, roundTripMs: number) {
  const { clock, pass } = testClock();
  const link = { kilobits, roundTripMs, answers: true, busyUntil: 0, longestWaitMs: 0, sent: 0 };
  const window = new ReplayWindow(clock, {
    requestReceipt: (id) =>
      clock.after(
        Math.max(0, link.busyUntil - clock.now()) + link.roundTripMs,
        () => link.answers && window.confirm(id),
      ),
  });
  const send = ({ length }) => {
    link.sent += length;
    link.busyUntil = Math.max(link.busyUntil, clock.now()) + (8 * length * frameBytesOf(MESSAGE)) / link.kilobits;
    link.longestWaitMs = Math.max(link.longestWaitMs, link.busyUntil - clock.now());
  };
  const target = { subscriber: { replayWindow: window }, send } as never;
  return { link, window, pass, cancel: sendPage(target, Array(count).fill(MESSAGE), () => {}) };
}

for (const kilobits of [128, 400, 1600, 20_000])
  for (const roundTripMs of [10, 150, 400, 700])
    t.test(`ReplayWindow: keeps a link busy with a short queue (${kilobits} kbit/s, ${roundTripMs} ms)`, async (t) => {
      const count = 2 * kilobits;
      const { link, pass } = replay(count, kilobits, roundTripMs);
      pass(60_000);
      t.equal(link.sent, count);
      t.ok(link.longestWaitMs < 1500, `a reply waits for ${link.longestWaitMs} ms at most`);
      const ratio = link.busyUntil / ((8 * count * frameBytesOf(MESSAGE)) / kilobits);
      t.ok(ratio < 1.5, `the replay takes ${ratio} times the transfer time`);
    });

for (const kilobits of [128, 1600, 20_000])
  for (const lateAfterMs of [0, 3000])
    t.test(`ReplayWindow: uses ${kilobits} kbit/s if pongs take 2 seconds after ${lateAfterMs} ms`, async (t) => {
      const { link, pass } = replay(8 * kilobits, kilobits, lateAfterMs === 0 ? 2000 : 50);
      pass(lateAfterMs);
      link.roundTripMs = 2000;
      pass(30_000);
      const { sent } = link;
      pass(12_000);
      const share = (8 * (link.sent - sent) * frameBytesOf(MESSAGE)) / 12_000 / kilobits;
      t.ok(share > 0.5, `the replay uses ${share} of the link`);
      t.ok(link.longestWaitMs < 3000, `a reply waits for ${link.longestWaitMs} ms at most`);
    });

t.test('ReplayWindow: one stall does not count as a long round trip', async (t) => {
  const { link, pass } = replay(400, 128, 100);
  link.busyUntil = 3000;
  pass(3000);
  link.longestWaitMs = 0;
  pass(60_000);
  t.ok(link.longestWaitMs < 1500, `a reply waits for ${link.longestWaitMs} ms at most`);
});

t.test('ReplayWindow: shrinks when the link slows down', async (t) => {
  const { link, pass } = replay(10_000, 1600, 100);
  pass(5000);
  link.kilobits = 400;
  pass(10_000);
  link.longestWaitMs = 0;
  pass(10_000);
  t.ok(link.longestWaitMs > 0 && link.longestWaitMs < 1500);
});

t.test('ReplayWindow: stops limiting a client that answers no pings', async (t) => {
  const { link, window, pass } = replay(400, 1600, 100);
  link.answers = false;
  pass(4000);
  t.equal(window.confirm(1), false, 'a pong that was not requested is ignored');
  t.ok(link.sent <= 16);
  pass(2000);
  t.equal(link.sent, 400);
});

t.test('ReplayWindow: a cancelled replay sends nothing more', async (t) => {
  const { link, pass, cancel } = replay(400, 128, 100);
  pass(2000);
  const { sent } = link;
  cancel();
  pass(60_000);
  t.equal(link.sent, sent);
});

t.test('ReplayWindow: limits a client again after each late pong', async (t) => {
  const { clock, pass } = testClock();
  let lastId = 0;
  const window = new ReplayWindow(clock, { requestReceipt: (id) => (lastId = id) });
  for (const silence of [1, 2]) {
    for (let i = 0; i < 100; i++) window.whenOpen(() => window.charge(1000));
    pass(100);
    t.ok(window.isWaiting, `silence ${silence}`);
    pass(120_000);
    t.notOk(window.isWaiting);
    window.confirm(lastId);
    pass(120_000);
  }
});
