/** Tests the limits, timeouts and session handling of requests between nodes. */
import t from 'tap';
import type { Frame, RpcRequest } from '../../../src/core/frames/index.js';
import type { RpcOutcome } from '../../../src/core/message.js';
import type { Peer } from '../../../src/core/peers/peer.js';
import { PeerRpc } from '../../../src/core/peers/rpc.js';
import { testClock } from '../test-clock.js';

const nothing = new Uint8Array();

/**
 * Creates a PeerRpc that allows two pending requests per peer by default. `run` advances the clock and returns the
 * outcomes.
 */
function asking(limits = { maxAsks: 2, queueBytes: 100 }) {
  const { time, clock, pass } = testClock();
  const asks = new PeerRpc(clock, { askTimeoutMs: 2000, ...limits });
  const sent: RpcRequest[] = [];
  const peer = (nodeId: string) =>
    ({
      nodeId,
      session: {},
      outbox: { sendUnsequenced: (frame: Frame) => sent.push(frame as RpcRequest) },
    }) as unknown as Peer;
  const ended: string[] = [];
  const ask = (to: Peer, name: string, bytes = 0): void =>
    asks.request(to, 'op', new Uint8Array(bytes), (outcome: RpcOutcome) =>
      ended.push(`${name}: ${outcome.ok ? 'answered' : outcome.reason}`),
    );
  const run = (ms: number): string[] => {
    pass(ms);
    return ended.splice(0);
  };
  return { asks, peer, ask, sent, time, run };
}

t.test('PeerRpc: limits the pending requests per peer and accepts another after a response', async (t) => {
  const { asks, peer, ask, sent, run } = asking();
  const [one, other] = [peer('one'), peer('other')];
  for (const name of ['a', 'b', 'c']) ask(one, name);
  ask(other, 'd');
  t.same(run(0), ['c: queue_full']);
  asks.onResponse({ kind: 'rpcResponse', id: sent[0].id, ok: true, body: nothing });
  ask(one, 'e');
  t.same(run(1999), ['a: answered']);
  t.same(run(1), ['b: timeout', 'd: timeout', 'e: timeout']);
});

t.test('PeerRpc: accepts a request of any size while the pending bytes are below queueBytes', async (t) => {
  const { asks, peer, ask, sent, run } = asking({ maxAsks: 100, queueBytes: 100 });
  const one = peer('one');
  ask(one, 'a', 99);
  ask(one, 'b', 1000);
  ask(one, 'c', 0);
  ask(peer('other'), 'd', 1000);
  t.same(run(0), ['c: queue_full']);
  asks.onResponse({ kind: 'rpcResponse', id: sent[1].id, ok: true, body: nothing });
  ask(one, 'e', 1);
  ask(one, 'f', 1);
  t.same(run(0), ['b: answered', 'f: queue_full']);
});

t.test('PeerRpc: times out each request at its own deadline, including after an idle period', async (t) => {
  const { peer, ask, run } = asking();
  const one = peer('one');
  ask(one, 'a');
  t.same(run(500), []);
  ask(one, 'b');
  t.same([run(1499), run(1), run(499), run(1)], [[], ['a: timeout'], [], ['b: timeout']]);
  run(3000);
  for (const name of ['c', 'd', 'e']) ask(one, name);
  t.same([run(1999), run(1)], [['e: queue_full'], ['c: timeout', 'd: timeout']]);
});

t.test('PeerRpc: uses one timer when timeout callbacks send new requests', async (t) => {
  const { asks, peer, time, run } = asking();
  let asked = 0;
  const ask = (to: Peer): void => {
    asked++;
    asks.request(to, 'op', nothing, () => ask(to));
  };
  ask(peer('one'));
  run(1000);
  ask(peer('other'));
  run(20_000);
  t.equal(asked, 22);
  t.equal(time.steps, 20);
});

t.test('PeerRpc: sends a response once, and only in the session of the request', async (t) => {
  const { asks, peer, sent } = asking();
  const one = peer('one');
  const replies: ((ok: boolean, body: Uint8Array) => void)[] = [];
  asks.handle('op', (_, reply) => void replies.push(reply));
  for (const id of [7, 8]) asks.onRequest(one, { kind: 'rpcRequest', id, op: 'op', body: nothing });
  for (const ok of [true, false]) replies[0](ok, nothing);
  t.match(sent, [{ kind: 'rpcResponse', id: 7, ok: true }]);
  (one as { session: unknown }).session = {};
  replies[1](true, nothing);
  t.equal(sent.length, 1);
});

t.test('PeerRpc: a lost session fails only the requests to that peer', async (t) => {
  const { asks, peer, ask, run } = asking();
  const [one, other] = [peer('one'), peer('other')];
  ask(one, 'a');
  ask(other, 'b');
  asks.sessionLost(one);
  t.same(run(0), ['a: unreachable']);
  t.same(run(2000), ['b: timeout']);
});
