/** Tests the limits, timeouts and session handling of requests between nodes. */
import t from 'tap';
import type { Frame, RpcRequest } from '../../../src/core/frames/index.js';
import type { RpcOutcome } from '../../../src/core/message/message.js';
import type { Peer } from '../../../src/core/peers/peer.js';
import { PeerRpc } from '../../../src/core/peers/rpc.js';
import { testClock } from '../test-clock.js';

const empty = new Uint8Array();

/**
 * Creates a PeerRpc that allows two pending requests per peer by default. `run` advances the clock and returns the
 * outcomes.
 */
function createRpc(limits = { maxPendingRequests: 2, queueBytes: 100 }) {
  const { time, clock, pass } = testClock();
  const rpc = new PeerRpc(null, { clock }, { requestTimeoutMs: 2000, ...limits });
  const sent: RpcRequest[] = [];
  const peer = (nodeId: string) =>
    ({
      nodeId,
      session: {},
      sendQueue: { sendUnsequenced: (frame: Frame) => sent.push(frame as RpcRequest) },
    }) as unknown as Peer;
  const ended: string[] = [];
  const request = (to: Peer, name: string, bytes = 0): void =>
    rpc.request(to, 'op', new Uint8Array(bytes), (outcome: RpcOutcome) =>
      ended.push(`${name}: ${outcome.ok ? 'answered' : outcome.reason}`),
    );
  const run = (ms: number): string[] => {
    pass(ms);
    return ended.splice(0);
  };
  return { rpc: rpc, peer, request: request, sent, time, run };
}

t.test('PeerRpc: limits the pending requests per peer and accepts another after a response', async (t) => {
  const { rpc, peer, request, sent, run } = createRpc();
  const [one, other] = [peer('one'), peer('other')];
  for (const name of ['a', 'b', 'c']) request(one, name);
  request(other, 'd');
  t.strictSame(run(0), ['c: queue_full']);
  rpc.onResponse({ kind: 'rpcResponse', id: sent[0].id, ok: true, body: empty });
  request(one, 'e');
  t.strictSame(run(1999), ['a: answered']);
  t.strictSame(run(1), ['b: timeout', 'd: timeout', 'e: timeout']);
});

t.test('PeerRpc: accepts a request of any size while the pending bytes are below queueBytes', async (t) => {
  const { rpc, peer, request, sent, run } = createRpc({ maxPendingRequests: 100, queueBytes: 100 });
  const one = peer('one');
  request(one, 'a', 99);
  request(one, 'b', 1000);
  request(one, 'c', 0);
  request(peer('other'), 'd', 1000);
  t.strictSame(run(0), ['c: queue_full']);
  rpc.onResponse({ kind: 'rpcResponse', id: sent[1].id, ok: true, body: empty });
  request(one, 'e', 1);
  request(one, 'f', 1);
  t.strictSame(run(0), ['b: answered', 'f: queue_full']);
});

t.test('PeerRpc: times out each request at its own deadline, including after an idle period', async (t) => {
  const { peer, request, run } = createRpc();
  const one = peer('one');
  request(one, 'a');
  t.strictSame(run(500), []);
  request(one, 'b');
  t.strictSame([run(1499), run(1), run(499), run(1)], [[], ['a: timeout'], [], ['b: timeout']]);
  run(3000);
  for (const name of ['c', 'd', 'e']) request(one, name);
  t.strictSame([run(1999), run(1)], [['e: queue_full'], ['c: timeout', 'd: timeout']]);
});

t.test('PeerRpc: uses one timer when timeout callbacks send new requests', async (t) => {
  const { rpc, peer, time, run } = createRpc();
  let requests = 0;
  const request = (to: Peer): void => {
    requests++;
    rpc.request(to, 'op', empty, () => request(to));
  };
  request(peer('one'));
  run(1000);
  request(peer('other'));
  run(20_000);
  t.equal(requests, 22);
  t.equal(time.steps, 20);
});

t.test('PeerRpc: sends a response once, and only in the session of the request', async (t) => {
  const { rpc, peer, sent } = createRpc();
  const one = peer('one');
  const replies: ((ok: boolean, body: Uint8Array) => void)[] = [];
  rpc.handle('op', (_, reply) => void replies.push(reply));
  for (const id of [7, 8]) rpc.onRequest(one, { kind: 'rpcRequest', id, op: 'op', body: empty });
  for (const ok of [true, false]) replies[0](ok, empty);
  t.match(sent, [{ kind: 'rpcResponse', id: 7, ok: true }]);
  (one as { session: unknown }).session = {};
  replies[1](true, empty);
  t.equal(sent.length, 1);
});

t.test('PeerRpc: a lost session fails only the requests to that peer', async (t) => {
  const { rpc, peer, request, run } = createRpc();
  const [one, other] = [peer('one'), peer('other')];
  request(one, 'a');
  request(other, 'b');
  rpc.sessionLost(one);
  t.strictSame(run(0), ['a: unreachable']);
  t.strictSame(run(2000), ['b: timeout']);
});

t.test('PeerRpc: the entry of a finished request no longer refers to its callback', async (t) => {
  const { rpc, peer, sent } = createRpc();
  const done = () => {};
  rpc.request(peer('one'), 'op', empty, done);
  const entry = rpc.pending.get(sent[0].id);
  t.equal(entry.done, done);
  rpc.onResponse({ kind: 'rpcResponse', id: sent[0].id, ok: true, body: empty });
  t.not(entry.done, done);
});
