/** Publishes that wait for the sequencer of their channel. */

import t from 'tap';
import type { Append } from '../../../../src/core/frames/history.js';
import { Producer } from '../../../../src/core/history/client/producer.js';
import type { PublishResult } from '../../../../src/core/message.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { testClock } from '../../test-clock.js';
import { stubHistory, testContext } from '../kept.js';

const RULE = { channels: ['*'], size: 10, ttlMs: 1000 };

/** A writer whose sequencer is the node `there`, as long as that has a session. */
function writing(limits = { publishTimeoutMs: 1000, historyQueue: 3, historyQueueBytes: 100 }) {
  const { clock, pass: run } = testClock();
  const sent: Append[] = [];
  const peer = { nodeId: 'there', session: {}, outbox: { sendUnsequenced: (frame: Append) => sent.push(frame) } };
  const counted: string[] = [];
  const timed: number[] = [];
  const writer = new Producer(
    testContext({
      selfId: 'here',
      clock,
      meter: { count: (name) => void counted.push(name), observe: (_, seconds) => void timed.push(seconds) },
      tuning: limits,
    }),
    stubHistory({ replicasOf: () => ['there'], peers: { find: () => peer as unknown as Peer } }),
  );
  const results: PublishResult[] = [];
  const publish = (bytes = 1): string | null =>
    writer.publish({ channel: 'c', binary: false, data: new Uint8Array(bytes) }, RULE, undefined, (result) =>
      results.push(result),
    );
  const answer = ({ id }: Append, outcome: 'accepted' | 'known' | 'refused', offset = 1): void =>
    writer.onAppended(peer as unknown as Peer, {
      kind: 'appended',
      id,
      outcome,
      epoch: 'a-1',
      offset,
      ...(outcome === 'accepted' ? { success: 2, fail: 1 } : { success: 0, fail: 0 }),
      unconfirmed: [],
    });
  return { writer, peer, sent, counted, timed, results, publish, answer, run };
}

t.test('so many publishes wait, and so many bytes of them; each that ends makes room', async (t) => {
  const { writer, sent, publish, answer } = writing();
  t.same([60, 41, 40].map(publish), [null, 'overloaded: 1 publishes wait for the sequencers of their channels', null]);
  answer(sent[0], 'accepted');
  t.same([1, 1, 0].map(publish), [null, null, 'overloaded: 3 publishes wait for the sequencers of their channels']);
  t.equal(writer.waiting, 3);
});

t.test('what is refused is sent again, all of the channel in order, and says which came before it', async (t) => {
  const { sent, results, publish, answer, run } = writing();
  for (let i = 0; i < 2; i++) publish();
  answer(sent[0], 'refused');
  publish();
  t.equal(sent.length, 2, 'it waits with the others');
  run(24);
  t.equal(sent.length, 2);
  run(1);
  t.same(
    sent.slice(2).map(({ seq, after }) => [seq, after]),
    [
      [1, 0],
      [2, 1],
      [3, 2],
    ],
  );
  answer(sent[1], 'accepted');
  t.same(results, [], 'the answer to an earlier try');
  answer(sent[2], 'known');
  answer(sent[3], 'accepted', 2);
  t.match(results, [
    { success: 0, fail: 1, unconfirmed: ['there'], position: { epoch: 'a-1', offset: 1 } },
    { success: 2, fail: 1, unconfirmed: [], position: { offset: 2 } },
  ]);
  t.notOk(results[0].known, 'it was this publish that was known');
});

t.test('a new session is sent what has no answer; after its time a publish is given up in words', async (t) => {
  const { writer, peer, sent, counted, results, publish, answer, run } = writing();
  publish();
  peer.session = {};
  writer.retry();
  writer.retry();
  t.equal(sent.length, 2);
  run(999);
  t.same(results, []);
  run(26);
  t.match(results, [
    { success: 0, fail: 1, unconfirmed: ['there'], problem: /not all keepers of c have acknowledged/ },
  ]);
  t.same(counted, ['history_publishes_failed_total']);
  t.equal(writer.waiting, 0);
  answer(sent[1], 'accepted');
  t.same([results.length, writer.waiting], [1, 0], 'what comes too late changes nothing');
  publish();
  writer.stop();
  t.equal(results.length, 2);
});

t.test('what was there before the first try is known; one publish in 16 is timed', async (t) => {
  const { sent, timed, results, publish, answer, run } = writing();
  publish();
  answer(sent[0], 'known');
  t.match(results, [{ known: true, unconfirmed: [], position: { offset: 1 } }]);
  for (let i = 2; i <= 32; i++) {
    publish();
    run(10);
    answer(sent.at(-1)!, 'accepted');
  }
  t.same(timed, [0.01, 0.01]);
});
