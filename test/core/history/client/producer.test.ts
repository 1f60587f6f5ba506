import t from 'tap';
import type { Append } from '../../../../src/core/frames/history.js';
import { Producer } from '../../../../src/core/history/client/producer.js';
import type { PublishResult } from '../../../../src/core/message/outcome.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { testClock } from '../../test-clock.js';
import { stub, testContext } from '../fixtures.js';

const RULE = { channels: ['*'], size: 10, ttlMs: 1000 };

/** Creates a producer whose leader is the node `there`. */
function setup(limits = { publishTimeoutMs: 1000, historyQueue: 3, historyQueueBytes: 100 }) {
  const { clock, pass: run, stall } = testClock();
  const sent: Append[] = [];
  const peer = { nodeId: 'there', session: {}, sendQueue: { sendUnsequenced: (frame: Append) => sent.push(frame) } };
  const leader = { peer };
  const counted: string[] = [];
  const timed: number[] = [];
  const producer = new Producer(
    testContext({
      selfId: 'here',
      clock,
      meter: { count: (name) => void counted.push(name), observe: (_, seconds) => void timed.push(seconds) },
      tuning: limits,
    }),
    stub({
      probeReplicas: () => false,
      groupFor: () => stub({ isDurable: false, replicasOf: () => ['there'], refusal: () => null }),
      host: { peers: { find: () => leader.peer as unknown as Peer } },
    }),
  );
  const results: PublishResult[] = [];
  const publish = (bytes = 1): string | null =>
    producer.publish({ channel: 'c', binary: false, data: new Uint8Array(bytes) }, RULE, undefined, (result) =>
      results.push(result),
    )?.text ?? null;
  const respond = ({ id }: Append, outcome: 'accepted' | 'known' | 'refused', offset = 1, from = leader.peer): void =>
    producer.onAppended(from as unknown as Peer, {
      kind: 'appended',
      id,
      outcome,
      epoch: 'a-1',
      offset,
      ...(outcome === 'accepted' ? { success: 2, fail: 1 } : { success: 0, fail: 0 }),
      unconfirmed: [],
    });
  return { producer, peer, leader, sent, counted, timed, results, publish, respond, run, stall };
}

t.test('Producer: limits pending publishes by count and by bytes', async (t) => {
  const { producer, sent, publish, respond } = setup();
  t.strictSame([60, 41, 40].map(publish), [
    null,
    "overloaded: 1 publishes are waiting for history replication, which fills this node's queue; retry later",
    null,
  ]);
  respond(sent[0], 'accepted');
  t.strictSame([1, 1, 0].map(publish), [
    null,
    null,
    "overloaded: 3 publishes are waiting for history replication, which fills this node's queue; retry later",
  ]);
  t.equal(producer.waiting, 3);
});

t.test("Producer: resends a channel's publishes in order after a refusal", async (t) => {
  const { sent, results, publish, respond, run } = setup();
  for (let i = 0; i < 2; i++) publish();
  respond(sent[0], 'refused');
  publish();
  t.equal(sent.length, 2, 'a new publish waits behind the refused one');
  run(24);
  t.equal(sent.length, 2);
  run(1);
  t.strictSame(
    sent.slice(2).map(({ seq, after }) => [seq, after]),
    [
      [1, 0],
      [2, 1],
      [3, 2],
    ],
  );
  respond(sent[1], 'refused');
  run(25);
  t.strictSame([results, sent.length], [[], 5], 'the refusal of an earlier attempt is ignored');
  respond(sent[2], 'known');
  respond(sent[3], 'accepted', 2);
  t.match(results, [
    { success: 0, fail: 1, unconfirmed: ['there'], position: { epoch: 'a-1', offset: 1 } },
    { success: 2, fail: 1, unconfirmed: [], position: { offset: 2 } },
  ]);
  t.equal(results[0].kind, 'accepted', 'a retry is not reported as a duplicate');
});

/** Sends a publish to one leader and resends it to another. */
function setupLeaderChange() {
  const scene = setup();
  const former = scene.peer;
  scene.publish();
  scene.leader.peer = { ...former, nodeId: 'next', session: {} };
  scene.producer.retry();
  const [first, second] = scene.sent;
  return {
    ...scene,
    former,
    respondFirst: (outcome: 'accepted' | 'refused') => scene.respond(first, outcome, 1, former),
    respondSecond: (outcome: 'accepted' | 'known') => scene.respond(second, outcome),
  };
}
const POSITION = { epoch: 'a-1', offset: 1 };

t.test("Producer: reports the former leader's delivery counts, whichever response arrives first", async (t) => {
  for (const isRetryFirst of [false, true]) {
    const { producer, results, respondFirst, respondSecond } = setupLeaderChange();
    if (isRetryFirst) respondSecond('known');
    respondFirst('accepted');
    if (!isRetryFirst) respondSecond('known');
    t.strictSame(
      [results, producer.waiting],
      [[{ kind: 'accepted', success: 2, fail: 1, unconfirmed: [], position: POSITION }], 0],
    );
  }
});

t.test('Producer: reports unconfirmed deliveries once the former leader cannot provide the counts', async (t) => {
  for (const cause of ['refusal', 'lost session', 'timeout']) {
    const { former, results, counted, respondFirst, respondSecond, run } = setupLeaderChange();
    respondSecond('known');
    run(500);
    t.strictSame(results, []);
    if (cause === 'refusal') respondFirst('refused');
    if (cause === 'lost session') former.session = {};
    run(cause === 'timeout' ? 525 : 25);
    t.strictSame(
      [results, counted],
      [[{ kind: 'accepted', success: 0, fail: 1, unconfirmed: ['next'], position: POSITION }], []],
      cause,
    );
  }
});

t.test('Producer: does not wait for the former leader if the new one appends the message', async (t) => {
  const { results, respondFirst, respondSecond } = setupLeaderChange();
  respondSecond('accepted');
  t.equal(results.length, 1);
  respondFirst('accepted');
  t.equal(results.length, 1);
});

t.test('Producer: resends pending publishes in a new session and fails them after the timeout', async (t) => {
  const { producer, peer, sent, counted, results, publish, respond, run } = setup();
  publish();
  peer.session = {};
  producer.retry();
  producer.retry();
  t.equal(sent.length, 2);
  run(999);
  t.strictSame(results, []);
  run(26);
  t.match(results, [
    { success: 0, fail: 1, unconfirmed: ['there'], problem: /publish to c timed out waiting for all replicas/ },
  ]);
  t.strictSame(counted, ['history_publishes_failed_total']);
  t.equal(producer.waiting, 0);
  respond(sent[1], 'accepted');
  t.strictSame([results.length, producer.waiting], [1, 0], 'a late response is ignored');
  publish();
  producer.stop();
  t.equal(results.length, 2);
});

t.test('Producer: reports a duplicate on the first attempt and samples the latency of 1 in 16 publishes', async (t) => {
  const { sent, timed, results, publish, respond, run } = setup();
  publish();
  respond(sent[0], 'known');
  t.match(results, [{ kind: 'duplicate', unconfirmed: [], position: { offset: 1 } }]);
  for (let i = 2; i <= 32; i++) {
    publish();
    run(10);
    respond(sent.at(-1)!, 'accepted');
  }
  t.strictSame(timed, [0.01, 0.01]);
});

t.test('Producer: extends the timeout around a view change', async (t) => {
  const { producer, results, publish, run } = setup();
  publish();
  run(900);
  producer.viewProgressed();
  run(3075);
  t.equal(results.length, 0);
  run(25);
  t.match(results.splice(0), [{ problem: /timed out/ }]);
  publish();
  run(1000);
  t.match(results, [{ problem: /timed out/ }], 'the usual timeout applies once the view is stable');
});

t.test('Producer: uses a response that arrived while the event loop was blocked beyond the timeout', async (t) => {
  const { sent, results, publish, respond, stall } = setup();
  publish();
  stall(60_000, () => respond(sent[0], 'accepted'));
  t.match(results, [{ success: 2, position: { offset: 1 } }]);
});

t.test('Producer: a timeout is a refusal only if the publish was never sent', async (t) => {
  const { peer, results, publish, run } = setup();
  publish();
  peer.session = null;
  publish();
  run(1025);
  t.strictSame(
    results.map(({ kind }) => kind),
    ['unknown', 'refused'],
  );
});

t.test("Producer: a leader's rejection is a refusal only if no earlier attempt was sent", async (t) => {
  for (const outcome of ['conflict', 'full', 'too_many_keys']) {
    const first = setup();
    first.publish();
    first.respond(first.sent[0], outcome);
    const second = setupLeaderChange();
    second.respondSecond(outcome);
    t.strictSame([first.results[0].kind, second.results[0].kind], ['refused', 'unknown']);
  }
});

for (const outcome of ['full', 'conflict', 'unknown_position'])
  t.test(`Producer: reports "not published" for the outcome ${outcome} only on the first attempt`, async (t) => {
    const { sent, results, publish, respond, run } = setup();
    publish();
    respond(sent[0], outcome);
    publish();
    respond(sent[1], 'refused');
    run(25);
    respond(sent[2], outcome);
    t.match(results, [
      { kind: 'refused', problem: /^the message was not published because/ },
      { kind: 'unknown', problem: /^the message may have been published/ },
    ]);
  });
