/** Tests the order in which frames are sent at the end of an event-loop iteration. */
import t from 'tap';
import type { Frame } from '../../../src/core/frames/index.js';
import { FlushScheduler } from '../../../src/core/mesh/flush-scheduler.js';
import type { Peer } from '../../../src/core/peers/peer.js';

/** Creates a scheduler with stub peers. `end` finishes an iteration and returns its actions. */
function setup() {
  const log: string[] = [];
  const logging = (text: string) => () => void log.push(text);
  let ends: (() => void)[] = [];
  const acks: number[] = [];
  const turn = new FlushScheduler(
    { now: () => 0, after: () => () => {}, defer: (fn) => void ends.push(fn) },
    { reportNow: logging('view') },
    { acknowledge: logging('acks of views') },
    { takeAcks: () => acks.splice(0) },
    logging('check'),
    logging('gather'),
  );
  const peer = (nodeId: string, pendingCount = 0) => {
    const send = ({ kind }: Frame): void => void log.push(`${nodeId} ${kind}`);
    const sendQueue = {
      takesData: true,
      sendControl: send,
      sendUnsequenced: send,
      flush: logging(`${nodeId} flushed`),
    };
    const takeCounts = () => (pendingCount-- > 0 ? { kind: 'publishAck' } : null);
    const due = { awake: false, counts: false, goodbye: false };
    return {
      nodeId,
      session: { link: 1 },
      due,
      inbox: { takeCounts },
      sendQueue,
      supports: () => true,
    } as unknown as Peer;
  };
  const did = (): string[] => log.splice(0);
  const end = (): string[] => {
    const due = ends;
    ends = [];
    for (const fn of due) fn();
    return did();
  };
  return { turn, acks, peer, did, end };
}

t.test('FlushScheduler: reports the view first and flushes each peer once', async (t) => {
  const { turn, acks, peer, end } = setup();
  const [a, b] = [peer('a'), peer('b')];
  acks.push(1, 1);
  for (const one of [a, b, a]) turn.wake(one);
  turn.flushHistorySoon();
  turn.checkSoon();
  t.strictSame(end(), ['view', 'acks of views', 'check', 'gather', 'a registerAck', 'a flushed', 'b flushed']);
  t.strictSame(end(), []);
  turn.wake(a);
  t.strictSame(end(), ['view', 'acks of views', 'a flushed']);
});

t.test('FlushScheduler: sends counts one iteration after delivery, even if the peer is flushed earlier', async (t) => {
  const { turn, peer, end } = setup();
  const a = peer('a', 1);
  turn.countSoon(a);
  turn.countSoon(a);
  turn.wake(a);
  t.strictSame(end(), ['view', 'acks of views', 'a flushed']);
  t.strictSame(end(), ['a publishAck', 'a flushed']);
  t.strictSame(end(), []);
  const full = peer('full', 1);
  (full.sendQueue as { takesData: boolean }).takesData = false;
  turn.countSoon(full);
  end();
  t.strictSame(end(), ['full flushed'], 'counts accumulate while the lane is full');
});

t.test('FlushScheduler: answers GOODBYE once, and sends everything in the last flush', async (t) => {
  const { turn, peer, did, end } = setup();
  const [a, b] = [peer('a'), peer('b', 1)];
  turn.answerGoodbye(a);
  turn.countSoon(b);
  turn.last();
  t.strictSame(did(), ['view', 'acks of views', 'a goodbyeAck', 'a flushed', 'b publishAck', 'b flushed']);
  end();
  turn.wake(a);
  t.strictSame(end().slice(2), ['a flushed']);
});
