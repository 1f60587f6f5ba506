/** In which order things leave at the end of a turn. */
import t from 'tap';
import type { Frame } from '../../../src/core/frames/index.js';
import { FlushScheduler } from '../../../src/core/mesh/flush-scheduler.js';
import type { Peer } from '../../../src/core/peers/peer.js';

/** The turns of a node with two peers; `end` ends one, and has what happened in that. */
function turning() {
  const log: string[] = [];
  const say = (text: string) => () => void log.push(text);
  let ends: (() => void)[] = [];
  const acks: number[] = [];
  const turn = new FlushScheduler(
    { now: () => 0, after: () => () => {}, defer: (fn) => void ends.push(fn) },
    { reportNow: say('view') },
    { acknowledge: say('acks of views') },
    { takeAcks: () => acks.splice(0) },
    say('check'),
    say('gather'),
  );
  const peer = (nodeId: string, owed = 0) => {
    const send = ({ kind }: Frame): void => void log.push(`${nodeId} ${kind}`);
    const outbox = { takesData: true, sendControl: send, sendUnsequenced: send, flush: say(`${nodeId} flushed`) };
    const takeCounts = () => (owed-- > 0 ? { kind: 'publishAck' } : null);
    const due = { awake: false, counts: false, goodbye: false };
    return { nodeId, session: { link: 1 }, due, inbox: { takeCounts }, outbox } as unknown as Peer;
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

t.test('a new view comes before all that follows from it, and each peer is written to once', async (t) => {
  const { turn, acks, peer, end } = turning();
  const [a, b] = [peer('a'), peer('b')];
  acks.push(1, 1);
  for (const one of [a, b, a]) turn.wake(one);
  turn.gatherSoon();
  turn.checkSoon();
  t.same(end(), ['view', 'acks of views', 'check', 'gather', 'a registerAck', 'a flushed', 'b flushed']);
  t.same(end(), []);
  turn.wake(a);
  t.same(end(), ['view', 'acks of views', 'a flushed']);
});

t.test('counts leave a turn after the messages, whatever else is sent to that peer meanwhile', async (t) => {
  const { turn, peer, end } = turning();
  const a = peer('a', 1);
  turn.countSoon(a);
  turn.countSoon(a);
  turn.wake(a);
  t.same(end(), ['view', 'acks of views', 'a flushed']);
  t.same(end(), ['a publishAck', 'a flushed']);
  t.same(end(), []);
  const full = peer('full', 1);
  (full.outbox as { takesData: boolean }).takesData = false;
  turn.countSoon(full);
  end();
  t.same(end(), ['full flushed'], 'they go on gathering');
});

t.test('a goodbye is answered once, and the last turn sends everything at once', async (t) => {
  const { turn, peer, did, end } = turning();
  const [a, b] = [peer('a'), peer('b', 1)];
  turn.answerGoodbye(a);
  turn.countSoon(b);
  turn.last();
  t.same(did(), ['view', 'acks of views', 'a goodbyeAck', 'a flushed', 'b publishAck', 'b flushed']);
  end();
  turn.wake(a);
  t.same(end().slice(2), ['a flushed']);
});
