/** Tests relayed links, both as an endpoint and as the relay. */
import t from 'tap';
import type { Frame, Publish, Relay } from '../../../src/core/frames/index.js';
import type { Peer } from '../../../src/core/peers/peer.js';
import type { PeerTable } from '../../../src/core/peers/peer-table.js';
import { RelayedLinks, viaAddress } from '../../../src/core/peers/relay.js';
import type { Lane } from '../../../src/core/ports.js';

const canary: Frame = { kind: 'canary', id: 1 };
const hello = { kind: 'hello' } as Frame;

/**
 * Creates the relayed links of node `me`, which has sessions with `a`, `b` and `c`. `turn` returns the link events, and
 * `sent` records the frames sent to peers.
 */
function createRelay(queueFrames = 10) {
  const events: string[] = [];
  const sent: string[] = [];
  const relayed: Relay[] = [];
  const ends: (() => void)[] = [];
  const peers = new Map(
    ['a', 'b', 'c'].map((nodeId) => {
      const send = (lane: Lane) => (frame: Frame) => {
        if (frame.kind === 'relay') relayed.push(frame);
        if (frame.kind === 'relay') sent.push(`${nodeId}: ${frame.from}>${frame.to} ${lane}`);
        else if (frame.kind === 'relayEnd') sent.push(`${nodeId}: ${frame.from}>${frame.to} ends`);
      };
      const sendQueue = { waiting: 0, sendControl: send('control'), sendUnsequenced: send('data') };
      return [nodeId, { nodeId, session: { relayedBy: null as string | null } as object | null, sendQueue }];
    }),
  );
  const links = new RelayedLinks(
    {
      dial: (address) => events.push(`dialed ${address}`),
      close: (link, reason) => void events.push(`closed direct ${link}: ${reason}`),
      send: (link) => events.push(`sent on ${link}`) > 0,
    },
    { selfId: 'me', find: (nodeId: string) => peers.get(nodeId) } as unknown as PeerTable,
    { now: () => 0, after: () => () => {}, defer: (fn) => void ends.push(fn) },
    { queueFrames },
    {
      opened: (link, dialed, remote) => void events.push(`${link} opened by ${dialed} to ${remote}`),
      received: (link, lane, frames) => void events.push(`${link} got ${frames[0].kind} on ${lane}`),
      drained: () => {},
      closed: (link, end, text) => void events.push(`${link} closed: ${end}, ${text}`),
    },
  );
  const turn = (): string[] => {
    for (const end of ends.splice(0)) end();
    return events.splice(0);
  };
  const peer = (nodeId: string): Peer => peers.get(nodeId) as unknown as Peer;
  const relay = (by: string, from: string, to: string, frame = canary): void =>
    links.onRelay(peer(by), { kind: 'relay', from, to, lane: 'data', frames: [frame] });
  return { links, peers, peer, sent, relayed, turn, relay };
}

t.test('RelayedLinks: a relayed link opens, carries frames and closes like a direct link', async (t) => {
  const { links, sent, turn, relay, peer } = createRelay();
  const link = links.dial(viaAddress('a', 'far/1'));
  t.ok(link < 0);
  t.strictSame(turn(), [`${link} opened by via/a/far%2F1 to far/1`]);
  t.equal(links.relayOf(link), 'a');
  t.ok(links.send(link, 'control', [canary]));
  t.ok(links.send(link, 'data', [canary]));
  t.strictSame(sent.splice(0), ['a: me>far/1 control', 'a: me>far/1 data']);
  relay('a', 'far/1', 'me');
  t.strictSame(turn(), [`${link} got canary on data`]);
  links.close(link, 'enough');
  links.close(link, 'enough');
  t.strictSame(sent.splice(0), ['a: me>far/1 ends']);
  t.notOk(links.send(link, 'data', [canary]));
  t.equal(links.relayOf(link), null);
  relay('a', 'far/1', 'me');
  t.strictSame(sent, ['a: me>far/1 ends'], 'a frame for a closed link is answered with relayEnd');
  const next = links.dial(viaAddress('b', 'far'));
  turn();
  links.onRelayEnd(peer('b'), { kind: 'relayEnd', from: 'far', to: 'me' });
  t.strictSame(turn(), [`${next} closed: reset, the connection through the relay node was closed`]);
});

t.test('RelayedLinks: splits a large batch into relay frames that fit the frame size limit', async (t) => {
  const { links, relayed, turn } = createRelay(1000);
  const link = links.dial(viaAddress('a', 'far'));
  turn();
  const sizes = [1, 10_000, 10_000, 10_000, 200_000, 10, ...Array(30).fill(3000)];
  const frames = sizes.map((size, i): Publish => {
    const data = new Uint8Array(size);
    return { kind: 'publish', seq: i + 1, channel: 'c', binary: false, data, epoch: '', offset: 0, headers: '' };
  });
  t.ok(links.send(link, 'data', frames));
  t.strictSame(
    relayed.flatMap((relay) => relay.frames),
    frames,
  );
  t.ok(relayed.length < 10);
  for (const { frames } of relayed) {
    const bytes = frames.reduce((sum, frame) => sum + (frame as Publish).data.length, 0);
    t.ok(frames.length === 1 || bytes < 61_440, 'the frame fits the minimum limit of 64 KiB');
  }
});

t.test('RelayedLinks: delegates direct links, and fails a dial through a node that has no session', async (t) => {
  const { links, peers, turn } = createRelay();
  links.dial('a:1');
  links.send(0, 'data', [canary]);
  links.close(0, 'x');
  t.strictSame(turn(), ['dialed a:1', 'sent on 0', 'closed direct 0: x']);
  peers.get('a')!.session = null;
  const link = links.dial(viaAddress('a', 'far'));
  t.strictSame(turn(), [`${link} closed: unreachable, not connected to a`]);
  t.notOk(links.send(link, 'data', [canary]));
});

t.test('RelayedLinks: a relayed HELLO opens a link, and a second one replaces that link', async (t) => {
  const { turn, relay, links, peer } = createRelay();
  relay('a', 'far', 'me', hello);
  t.strictSame(turn(), ['-1 opened by null to far', '-1 got hello on data']);
  relay('a', 'far', 'me', hello);
  t.strictSame(turn(), [
    '-1 closed: reset, the peer reconnected through a relay node',
    '-2 opened by null to far',
    '-2 got hello on data',
  ]);
  relay('b', 'far', 'me', hello);
  turn();
  links.sessionLost(peer('a'));
  t.strictSame(turn(), ['-2 closed: reset, lost the connection to the relay node']);
});

t.test('RelayedLinks: forwards between directly connected peers and reports the end of the relayed link', async (t) => {
  const { links, peers, peer, sent, relay } = createRelay(10);
  relay('a', 'a', 'b');
  t.strictSame(sent.splice(0), ['b: a>b data']);
  relay('a', 'b', 'c');
  t.strictSame(sent.splice(0), ['a: c>b ends'], 'the sender must be the origin of the frame');
  relay('a', 'a', 'unknown');
  peers.get('c')!.session = { relayedBy: 'b' };
  relay('a', 'a', 'c');
  t.strictSame(sent.splice(0), ['a: unknown>a ends', 'a: c>a ends']);
  links.onRelayEnd(peer('a'), { kind: 'relayEnd', from: 'a', to: 'b' });
  links.onRelayEnd(peer('a'), { kind: 'relayEnd', from: 'a', to: 'b' });
  t.strictSame(sent.splice(0), ['b: a>b ends'], 'the end is forwarded once');
  relay('b', 'b', 'a');
  sent.length = 0;
  links.sessionLost(peer('b'));
  t.strictSame(sent.splice(0), ['a: b>a ends']);
  relay('a', 'a', 'b');
  peers.get('b')!.sendQueue.waiting = 10;
  sent.length = 0;
  relay('a', 'a', 'b');
  t.strictSame(sent, ['a: b>a ends', 'b: a>b ends'], 'a full send queue ends the link for both nodes');
});

t.test('RelayedLinks: relays for at most 512 pairs at a time', async (t) => {
  const { links, peers, peer, sent, relay } = createRelay();
  const b = peers.get('b')!;
  for (let i = 0; i < 512; i++) {
    peers.set(`x${i}`, { ...b, nodeId: `x${i}` });
    relay('a', 'a', `x${i}`);
  }
  t.equal(sent.splice(0).length, 512);
  relay('a', 'a', 'c');
  relay('a', 'a', 'x0');
  t.strictSame(sent.splice(0), ['a: c>a ends', 'b: a>x0 data']);
  links.onRelayEnd(peer('x0'), { kind: 'relayEnd', from: 'x0', to: 'a' });
  relay('a', 'a', 'c');
  t.strictSame(sent, ['a: x0>a ends', 'c: a>c data']);
});

t.test('RelayedLinks: a relayed handshake keeps only the features that the relay shares with both ends', async (t) => {
  const { links, peer, relayed } = createRelay();
  peer('a').supports = (feature) => ['shared', 'only-a'].includes(feature);
  peer('b').supports = (feature) => ['shared', 'only-b'].includes(feature);
  for (const kind of ['hello', 'accept']) {
    const frames = [{ kind, features: ['shared', 'only-a', 'only-b', 'newer'] } as unknown as Frame];
    links.onRelay(peer('a'), { kind: 'relay', from: 'a', to: 'b', lane: 'control', frames });
    t.strictSame(relayed.pop()?.frames, [{ kind, features: ['shared'] }]);
  }
});

t.test('RelayedLinks: a relay frame whose contents were all skipped is ignored', async (t) => {
  const { links, peer, turn, sent } = createRelay();
  links.dial(viaAddress('a', 'far'));
  turn();
  links.onRelay(peer('a'), { kind: 'relay', from: 'far', to: 'me', lane: 'control', frames: [] });
  t.strictSame([...turn(), ...sent], []);
});

t.test('RelayedLinks: refuses a second link along the same path, and a path that is itself relayed', async (t) => {
  const { links, peers, sent, turn } = createRelay();
  const [first, second, other] = ['a', 'a', 'b'].map((via) => links.dial(viaAddress(via, 'far')));
  const nested = links.dial(viaAddress('c', 'far'));
  peers.get('c')!.session = { relayedBy: 'a' };
  t.strictSame(turn(), [
    `${first} opened by via/a/far to far`,
    `${second} closed: unreachable, a link through a is already open`,
    `${other} opened by via/b/far to far`,
    `${nested} closed: unreachable, the connection to c is also relayed`,
  ]);
  t.strictSame(sent, []);
});
