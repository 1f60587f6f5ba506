import t from 'tap';
import type { Read } from '../../../../src/core/frames/history.js';
import { Reader } from '../../../../src/core/history/client/reader.js';
import type { ReadReply, ReadRequest } from '../../../../src/core/history/leader/read-handler.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { testClock } from '../../test-clock.js';
import { stub, testContext } from '../fixtures.js';

const REPLY: ReadReply = { outcome: 'ok', epochHistory: [], lastOffset: 5, firstOffset: 6, entries: [] };
const request = (channel: string): ReadRequest => ({
  channel,
  what: 'after',
  epoch: 'a-1',
  offset: 1,
  limit: 9,
  maxBytes: 0,
  size: 1,
  ttlMs: 1,
  durable: false,
});

/** Creates a reader whose leader is `at.leader`: this node or one of two peers. */
function setup() {
  const { clock, pass, stall } = testClock();
  const sent: (Read & { to: string })[] = [];
  const peerOf = (nodeId: string) => ({
    nodeId,
    session: {} as object | null,
    supports: () => true,
    sendQueue: { sendUnsequenced: (frame: Read) => sent.push({ ...frame, to: nodeId }) },
  });
  const peers = new Map(['x', 'y'].map((nodeId) => [nodeId, peerOf(nodeId)]));
  const at = { leader: 'x' as string | undefined, waits: false };
  const own: ((respond: ReadReply) => void)[] = [];
  const readHandler = {
    read: (_: ReadRequest, reply: (respond: ReadReply) => void) => {
      if (at.waits) own.push(reply);
      else reply(REPLY);
    },
  };
  const reader = new Reader(
    testContext({ clock, tuning: { subscribeTimeoutMs: 1000 } }),
    stub({
      serveRead: readHandler.read,
      probeReplicas: () => false,
      groupFor: () => stub({ replicasOf: () => (at.leader === undefined ? [] : [at.leader]) }),
      host: { peers: { find: (nodeId) => peers.get(nodeId) as unknown as Peer } },
    }),
  );
  const responses: string[] = [];
  const read = (channel: string) =>
    reader.read(request(channel), (respond) => void responses.push(`${channel} ${respond?.lastOffset ?? 'nothing'}`));
  const run = (ms: number): string[] => {
    pass(ms);
    return responses.splice(0);
  };
  const respond = ({ to, id }: Read & { to: string }, outcome: 'ok' | 'refused' = 'ok'): void =>
    reader.onReadAnswer(peers.get(to) as unknown as Peer, { ...REPLY, kind: 'readAnswer', id, outcome });
  const requested = (): string[] => sent.map(({ to, channel }) => `${to} ${channel}`);
  return { reader, peers, at, own, sent, read, run, stall, respond, requested, responses };
}

t.test('Reader: sends identical requests of one tick once and responds to each caller', async (t) => {
  const { reader, sent, read, run, respond, requested, responses } = setup();
  for (const channel of ['a', 'a', 'b']) read(channel);
  t.strictSame(requested(), []);
  run(0);
  t.strictSame(requested(), ['x a', 'x b']);
  t.equal(reader.waiting, 2);
  respond(sent[0]);
  respond(sent[0]);
  t.strictSame(responses.splice(0), ['a 5', 'a 5']);
  read('a');
  run(0);
  t.equal(sent.length, 3, 'a request in a later tick is sent separately');
});

t.test('Reader: retries a refused request and returns null after the timeout', async (t) => {
  const { reader, sent, read, run, respond, requested } = setup();
  read('a');
  run(10);
  respond(sent[0], 'refused');
  t.strictSame(run(19), []);
  t.equal(sent.length, 1);
  run(1);
  t.strictSame(requested(), ['x a', 'x a']);
  t.strictSame(run(960), []);
  t.strictSame(run(40), ['a nothing']);
  t.equal(reader.waiting, 0);
  respond(sent[1]);
  t.strictSame(run(100), []);
});

t.test('Reader: resends a request when the leader or its session changes', async (t) => {
  const { reader, peers, at, sent, read, run, respond, requested, responses } = setup();
  read('a');
  run(0);
  reader.retry(null);
  t.equal(sent.length, 1, 'nothing is resent without a change');
  at.leader = 'y';
  reader.retry(peers.get('y') as unknown as Peer);
  t.equal(sent.length, 1, 'the request was not sent to that peer');
  reader.retry(null);
  t.strictSame(requested(), ['x a', 'y a']);
  respond(sent[0]);
  t.strictSame(responses, [], 'a response from the previous leader is ignored');
  peers.get('y')!.session = null;
  reader.retry(peers.get('y') as unknown as Peer);
  t.equal(sent.length, 2);
  peers.get('y')!.session = {};
  reader.retry(peers.get('y') as unknown as Peer);
  t.equal(sent.length, 3);
  at.leader = undefined;
  reader.retry(null);
  at.leader = 'me';
  t.strictSame(run(100), ['a 5']);
  read('b');
  reader.stop();
  t.strictSame(responses, ['b nothing']);
});

t.test('Reader: keeps a request to the local leader pending until another node becomes the leader', async (t) => {
  const { reader, at, own, sent, read, run, respond, responses } = setup();
  at.leader = 'me';
  at.waits = true;
  read('a');
  run(100);
  reader.retry(null);
  t.strictSame([own.length, sent.length], [1, 0], 'the request is made once');
  at.leader = 'x';
  reader.retry(null);
  own[0](REPLY);
  t.strictSame(responses, [], 'a late local response is ignored');
  respond(sent[0]);
  t.strictSame(responses, ['a 5']);
});

t.test('Reader: uses a response that arrived while the event loop was blocked beyond the timeout', async (t) => {
  const { sent, read, stall, respond, responses } = setup();
  read('a');
  stall(5000, () => respond(sent[0]));
  t.strictSame(responses, ['a 5']);
});

t.test('Reader: drops a read when its last caller cancels it', async (t) => {
  const { reader, sent, read, run, respond } = setup();
  const [cancelShared, , cancelOnly] = ['a', 'a', 'b'].map(read);
  run(0);
  cancelShared();
  cancelOnly();
  t.equal(reader.waiting, 1);
  respond(sent[0]);
  respond(sent[1], 'refused');
  t.strictSame(run(2000), ['a 5']);
  t.equal(sent.length, 2);
});
