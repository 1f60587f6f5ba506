/** Tests PeerLifecycle with stub components. mesh.test.ts and test/sim cover it in a cluster. */
import t from 'tap';
import type { MemberRecord } from '../../../src/core/frames/index.js';
import { PeerLifecycle, type PeerLifecycleDeps } from '../../../src/core/mesh/peer-lifecycle.js';
import { LostInstances } from '../../../src/core/peers/lost-instances.js';
import type { Peer, Session } from '../../../src/core/peers/peer.js';
import { PeerTable } from '../../../src/core/peers/peer-table.js';
import { compareViews, View } from '../../../src/core/peers/view.js';
import type { DialEnd } from '../../../src/core/ports.js';
import { HistoryStage } from '../../sim/stages/history-stage.js';
import { record as recordOf } from '../record.js';
import { testClock } from '../test-clock.js';

const LIMITS = {
  redialMinMs: 100,
  resumeMs: 1000,
  stalledMs: 2000,
  leaveStepMs: 300,
  relayAfterMs: 500,
  announcementsPerSecond: 10,
  queueFrames: 3,
  queueBytes: 10_000,
};
const SHAPE = { replicateAllUpTo: 8, replicas: 3 };
const QUIET = { debug: () => {}, info: () => {}, error: () => {} };
const record = (nodeId: string, boot = 1): MemberRecord => recordOf(nodeId, { boot });

/** Creates node `m` with a session to each named peer. `did` returns the actions recorded since its last call. */
function setup(...names: string[]) {
  const { clock, pass } = testClock();
  const log: string[] = [];
  const note = (text: string): void => void log.push(text);
  const peers = new PeerTable('m', new View([record('m')], SHAPE));
  const gate = { open: true, dialEnded: () => {} };
  const joined = new Set<number>();
  const lane = { takes: true };
  let links = 0;
  /** A stub for the components that are only notified. */
  const noop = new Proxy({}, { get: () => () => {} });
  const parts = {
    keyReplicas: { rebalance: () => {} },
    initialKeyCopy: noop,
    ...Object.fromEntries(
      ['interests', 'directory', 'leases', 'lookups', 'lossReports', 'rpc', 'relays', 'flusher'].map((one) => [
        one,
        noop,
      ]),
    ),
    peers,
    lostInstances: new LostInstances(),
    gate,
    history: null,
    presence: null,
    announcer: {
      isAnswered: true,
      announceAll: () => note('announced'),
      sessionBegan: () => {},
      sessionLost: () => {},
    },
    membership: {
      linkLost: (nodeId: string, end: string) => note(`${nodeId} is suspected: ${end}`),
      linkRestored: () => {},
      memberByBoot: (boot: number) => (joined.has(boot) ? record('new', boot) : undefined),
    },
    dialer: {
      want: (address: string, ms = 0) => note(`dials ${address} in ${ms}`),
      wantNew: (address: string, ms: number) => note(`first dials ${address} in ${ms}`),
      tryOnce: (address: string) => note(`tries ${address}`),
      ended: (_address: string, success: boolean) => note(success ? 'content' : 'dials again'),
      failureAt: (address: string) => (address.startsWith('untried') ? null : 'connect ETIMEDOUT'),
    },
    canaries: { send: ({ nodeId }: Peer) => note(`canary to ${nodeId}`), lastEcho: () => null, sessionLost: () => {} },
    sessions: {
      dial: (address: string) => note(`dials ${address}`),
      close: (peer: Peer, why: string) => {
        if (peer.session !== null) note(`closed ${peer.nodeId}: ${why}`);
        if (peer.session !== null) peers.sessionLost(peer, clock.now());
      },
    },
  } as unknown as PeerLifecycleDeps;
  const lifecycle = new PeerLifecycle(
    parts,
    {
      clock,
      random: { fraction: () => 0.5, uint32: () => 7 },
      links: { dial: () => 1, close: () => {}, send: () => lane.takes },
      log: {
        ...QUIET,
        warn: (text, { through, why } = {}) => note(`${text}: ${through}, ${why}`),
      },
    },
    LIMITS,
    { restarted: (peer) => note(`gap of ${peer.nodeId}`), leaderReplaced: () => {} },
  );
  const did = (): string[] => log.splice(0);
  const see = (members: readonly MemberRecord[], newest?: MemberRecord): string[] => {
    const view = new View([record('m'), ...members], SHAPE);
    lifecycle.viewChanged(compareViews(peers.view, view, 'm', () => newest, new Set())!);
    return did();
  };
  const find = (nodeId: string): Peer => peers.find(nodeId)!;
  const link = (nodeId: string, relayedBy: string | null = null): string[] => {
    const session: Session = { link: ++links, relayedBy, peerReady: true, bothReady: true };
    peers.sessionBegins(find(nodeId), session, links);
    lifecycle.sessionBegan(find(nodeId));
    return did();
  };
  const lose = (nodeId: string): string[] => {
    peers.sessionLost(find(nodeId), clock.now());
    lifecycle.sessionLost(find(nodeId), 'reset');
    return did();
  };
  const run = (ms: number): string[] => {
    pass(ms);
    return did();
  };
  see(names.map((name) => record(name)));
  for (const name of names) link(name);
  run(10_000);
  return { lifecycle, peers, gate, joined, lane, see, find, link, lose, run, did, now: () => clock.now() };
}

t.test(
  'PeerLifecycle: after a disconnect, the lower node ID redials immediately and the higher one later',
  async (t) => {
    const { lose } = setup('a', 'z');
    t.strictSame(lose('z'), ['z is suspected: reset', 'dials z:1 in 0']);
    t.strictSame(lose('a'), ['a is suspected: reset', 'dials a:1 in 100']);
  },
);

t.test(
  "PeerLifecycle: retains a lost peer's queue for resumeMs, restarting the timer on each disconnect",
  async (t) => {
    const { find, link, lose, run } = setup('z');
    const peer = find('z');
    const message = { channel: 'c', binary: false, data: new Uint8Array(1) };
    peer.sendQueue.publish(message, null, null);
    lose('z');
    run(500);
    link('z');
    run(500);
    t.equal(peer.sendQueue.frames, 1, 'the queue survives the reconnect');
    lose('z');
    run(500);
    link('z');
    lose('z');
    run(999);
    t.strictSame([peer.sendQueue.frames, peer.resumable], [1, true]);
    run(1);
    t.strictSame([peer.sendQueue.frames, peer.resumable], [0, false]);
  },
);

t.test('PeerLifecycle: a relay attempt does not extend the resume timeout', async (t) => {
  const { lifecycle, find, lose, run } = setup('a', 'z');
  const peer = find('z');
  peer.sendQueue.publish({ channel: 'c', binary: false, data: new Uint8Array(1) }, null, null);
  lose('z');
  run(600);
  lifecycle.relayAround();
  t.strictSame(run(0), ['dials via/a/z']);
  run(400);
  t.strictSame([peer.sendQueue.frames, peer.resumable], [0, false]);
});

t.test("PeerLifecycle: closes a dead member's link immediately, but lets a leaving member close its own", async (t) => {
  const { see, find, peers, run } = setup('a', 'b', 'c');
  const [b, c] = [find('b'), find('c')];
  c.sendQueue.publish({ channel: 'c', binary: false, data: new Uint8Array(1) }, null, null);
  t.strictSame(see([record('a'), record('b')], { ...record('c'), state: 'dead' }), [
    'closed c: declared dead',
    'announced',
  ]);
  t.strictSame([c.sendQueue.frames, peers.find('c')], [0, undefined]);
  see([record('a')], { ...record('b'), state: 'left' });
  t.strictSame(run(299), ['announced'], 'no link was closed');
  t.equal(peers.find('b'), b);
  t.strictSame(run(1), ['closed b: left']);
  t.equal(peers.find('b'), undefined);
});

t.test('PeerLifecycle: raises a gap only when a new process replaces a lost one', async (t) => {
  const { see, link, lose } = setup('a', 'b');
  t.strictSame(lose('a').length, 2);
  t.strictSame(link('a'), ['canary to a'], 'the same process causes no gap');
  see([record('b')], { ...record('a'), state: 'dead' });
  see([record('a', 2), record('b')]);
  t.strictSame(link('a'), ['gap of a', 'canary to a']);
  lose('a');
  t.strictSame(link('a'), ['canary to a'], 'the gap is raised once');
});

t.test('PeerLifecycle: raises no gap for a peer that left gracefully before this node was ready', async (t) => {
  for (const [open, gaps] of [
    [true, ['gap of a']],
    [false, []],
  ] as const) {
    const { gate, see, link } = setup('a', 'b');
    gate.open = open;
    see([record('b')], { ...record('a'), state: 'left' });
    gate.open = true;
    see([record('a', 2), record('b')]);
    t.strictSame(link('a'), [...gaps, 'canary to a']);
  }
});

t.test('PeerLifecycle: removes a disconnected peer outside the view unless it has just become a member', async (t) => {
  const { lifecycle, peers, joined, link, lose } = setup('a');
  for (const boot of [5, 6]) {
    lifecycle.adopt(record('new', boot));
    link('new');
    if (boot === 6) joined.add(6);
    t.strictSame(lose('new'), boot === 6 ? ['new is suspected: reset', 'dials new:1 in 0'] : []);
    t.equal(peers.find('new') !== undefined, boot === 6);
  }
});

t.test('PeerLifecycle: closes a session whose lane is stalled or whose queue overflows', async (t) => {
  const { lifecycle, find, lane, run, now } = setup('a', 'b');
  lane.takes = false;
  const [a, b] = [find('a'), find('b')];
  const queue = (): void => b.sendQueue.sendUnsequenced({ kind: 'canary', id: 1 });
  a.sendQueue.sendUnsequenced({ kind: 'canary', id: 1 });
  a.sendQueue.flush(1, now());
  for (let i = 0; i < 3; i++) queue();
  run(1999);
  lifecycle.checkLanes();
  t.strictSame(run(1), []);
  lifecycle.checkLanes();
  t.strictSame(run(0), ['closed a: the peer stopped reading']);
  queue();
  lifecycle.checkLanes();
  t.strictSame(run(0), ['closed b: the peer stopped reading']);
});

t.test('PeerLifecycle: the lower node ID relays through a directly connected member', async (t) => {
  const { lifecycle, link, lose, run } = setup('a', 'b', 'y', 'z');
  const around = (ms: number): string[] => {
    run(ms);
    lifecycle.relayAround();
    return run(0);
  };
  lose('a');
  lose('z');
  t.strictSame(around(499), []);
  t.strictSame(around(1), ['dials via/y/z']);
  t.strictSame(around(499), [], 'the relay attempt gets a full interval');
  lose('y');
  t.strictSame(around(1), ['dials via/b/z']);
  const relayWarning =
    'cannot connect to z directly at z:1, so its traffic is relayed through b; check the route and firewalls: b, connect ETIMEDOUT';
  t.strictSame(link('z', 'b'), ['canary to z', relayWarning], 'the relay is logged with its cause');
  t.strictSame(around(499), ['dials z:1 in 0', 'dials via/b/y'], 'the direct link is still dialed');
  lose('b');
  t.strictSame(around(1000), ['dials z:1 in 0'], 'a relayed member is not used as a relay');
});

t.test('PeerLifecycle: waits longer before it relays to a new member whose first dial has not failed', async (t) => {
  const { lifecycle, see, link, run } = setup('a');
  const around = (ms: number): string[] => {
    run(ms);
    lifecycle.relayAround();
    return run(0);
  };
  t.strictSame(see(['a', 'b', 'untried', 'z'].map((name) => record(name))), [
    'first dials b:1 in 500',
    'first dials untried:1 in 0',
    'first dials z:1 in 0',
    'announced',
  ]);
  link('b');
  t.strictSame(around(500), ['dials via/b/z'], 'a member whose dial has failed is not delayed');
  link('z');
  t.strictSame(around(999), []);
  t.strictSame(around(1), ['dials via/b/untried']);
});

t.test('PeerLifecycle: reports a failed dial to the membership unless the peer itself rejected it', async (t) => {
  const { lifecycle, lose, did } = setup('a', 'b');
  const ends = (end: DialEnd, address = 'a:1'): string => {
    lifecycle.dialEnded(address, end, '');
    return did().join(', ');
  };
  t.equal(ends('refused'), 'dials again', 'a connected member is not suspected');
  lose('a');
  for (const end of ['refused', 'unreachable', 'reset'] as const)
    t.equal(ends(end), `dials again, a is suspected: ${end}`);
  for (const end of ['denied', 'rejected', 'redirect'] as const) t.equal(ends(end), 'dials again');
  for (const end of ['open', 'self'] as const) t.equal(ends(end), 'content');
  t.equal(ends('refused', 'x:1'), 'dials again');
  lifecycle.seedsFound(['a:1', 'x:1', 'b:1', 'y:1']);
  t.strictSame(did(), ['tries x:1', 'tries y:1'], 'member addresses are not dialed as seeds');
});

t.test(
  'PeerLifecycle: announces a view immediately, then batches changes for a pause that grows with cluster size',
  async (t) => {
    const names = Array.from({ length: 20 }, (_, i) => record(`n${i}`));
    const { lifecycle, peers, see, run } = setup('a');
    const announced = (lines: string[]): number => lines.filter((line) => line === 'announced').length;
    t.equal(announced(see(names)), 1);
    t.equal(announced(see(names.slice(1))), 0);
    t.equal(announced(see(names.slice(2))), 0);
    t.equal(announced(run(1899)), 0);
    t.equal(announced(run(1)), 1);
    t.equal(announced(run(5000)), 0);
    t.equal(announced(see(names)), 1);
    run(2000);
    for (const peer of peers.inView) peers.acked(peer, peers.digest);
    lifecycle.reannounceView();
    t.equal(announced(run(0)), 1);
    t.notOk(peers.isViewAcked(), 'all members must acknowledge again');
  },
);

t.test("PeerLifecycle: calls every component's view and session handlers", async (t) => {
  const stage = new HistoryStage({ nodes: 2 }).ready();
  const { parts } = stage.node(0).mesh as unknown as { parts: Record<string, Record<string, unknown> | null> };
  const uncalled = new Set<string>();
  for (const [name, part] of Object.entries(parts)) {
    for (const event of ['viewChanged', 'sessionBegan', 'sessionLost']) {
      const handler = part?.[event];
      if (typeof handler !== 'function' || name === 'peerLifecycle') continue;
      uncalled.add(`${name}.${event}`);
      part![event] = (...what: unknown[]) => {
        uncalled.delete(`${name}.${event}`);
        handler.apply(part, what);
      };
    }
  }
  t.ok(uncalled.size > 10);
  stage.sim.cluster.reset(stage.site(0), stage.site(1));
  stage.run(1000);
  stage.sim.cluster.crash(stage.site(1), false);
  stage.run(2000);
  t.strictSame([...uncalled], []);
});

t.test(
  'PeerLifecycle: raises a gap if a new process connects before the loss of its predecessor is known',
  async (t) => {
    const { lifecycle, see, link, lose } = setup('a');
    lose('a');
    lifecycle.adopt(record('a', 2));
    t.strictSame(link('a'), ['canary to a']);
    t.strictSame(see([record('a', 2)], record('a', 2)), ['gap of a', 'announced']);
  },
);

t.test('PeerLifecycle: closes the link of a peer that another process replaces before it enters a view', async (t) => {
  const { lifecycle, see, link } = setup('a');
  lifecycle.adopt(record('b', 2));
  link('b');
  t.equal(see([record('a'), record('b', 3)])[0], 'closed b: declared dead');
});
