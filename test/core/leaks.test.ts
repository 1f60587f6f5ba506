/** Checks for leaks: a node must not retain state for clients, channels or peers that are gone. */
import t from 'tap';
import { patternName } from '../../src/core/channels/pattern.js';
import { PROFILES } from '../../src/core/membership/timing-profiles.js';
import { HistoryStage } from '../sim/stages/history-stage.js';
import { TestCluster } from './membership/test-cluster.js';

/** Returns the size of each collection reachable from `root`, by path, ignoring the objects in `outside`. */
function sizes(root: object, outside: readonly unknown[]): Map<string, number> {
  const seen = new Set<unknown>(outside);
  const found = new Map<string, number>();
  const waiting: [string, unknown][] = [['', root]];
  for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
    const [path, value] = next;
    if (typeof value !== 'object' || value === null || seen.has(value) || ArrayBuffer.isView(value)) continue;
    seen.add(value);
    const items =
      value instanceof Map ? [...value].flat() : value instanceof Set || Array.isArray(value) ? [...value] : null;
    if (items !== null) found.set(path, (found.get(path) ?? 0) + items.filter((item) => item !== undefined).length);
    if (items !== null) for (const item of items) waiting.push([`${path}[]`, item]);
    else for (const [name, part] of Object.entries(value)) waiting.push([`${path}.${name}`, part]);
  }
  return found;
}

const TUNING = {
  replicateAllUpTo: 0,
  replicas: 1,
  lingerMs: 100,
  leaseMs: 500,
  relayAfterMs: 300,
  healMs: 1000,
  historyMetaTtlMs: 1000,
} as const;

/** Caches and pools whose size may vary between rounds. */
const CACHES = /prober\.round|view|presence\.liveInstances|logs\.packQueue|blocks\.(pages|availablePages)/;
/** Bounded records of departed members, which are retained for a day or until their limit is reached. */
const ENDED = /tombstones|changedAt|lostInstances|lossReports\.(recipients|removedAt)/;

t.test('Mesh: retains no state after nodes, clients, channels and requests are gone', async (t) => {
  const stage = new HistoryStage({ nodes: 4, tuning: TUNING }).ready();
  const { cluster } = stage.sim;
  const { mesh } = stage.node(0);
  let rounds = 0;
  const round = (): void => {
    rounds++;
    for (const name of ['c', 'd', 'h', 'p', 'pattern']) {
      const channel = name === 'pattern' ? patternName(`c${rounds}*`) : `${name}${rounds}`;
      const clients = [0, 1, 2].map((node) => stage.client(node, { presence: { user: 'u', info: '' } }));
      clients.forEach((client, node) => void stage.join(node, client, channel));
      if (name !== 'pattern') for (let i = 0; i < 10; i++) stage.run(20).publishTexts(0, channel, 'text');
      const late = stage.client(0, { hasRoom: () => true });
      stage.join(0, late, channel, { since: { epoch: '', offset: -5 } });
      if (name === 'c') cluster.crash(stage.site(3), false);
      stage.call(0, ({ history }, done) => history.read(channel, {}, done));
      stage.call(0, ({ cluster }, done) => cluster.request('n2', 'unknown', new Uint8Array(0), done));
      let unfollow = (): void => {};
      stage.call(0, (_, done) => {
        unfollow = mesh.presence.follow(channel, () => {}, done);
      });
      unfollow();
      for (const [node, client] of [...clients.entries(), [0, late] as const])
        stage.sim.time.turn(stage.node(node), () => stage.node(node).mesh.subscriptions.unsubscribeAll(client));
    }
    cluster.start(stage.site(3), [stage.site(0)]);
    // Nodes with new IDs join once and then leave or crash.
    for (const isGraceful of [true, false]) {
      const guest = cluster.addSite();
      const { mesh } = cluster.start(guest, [stage.site(0)]);
      stage.until('the guest is ready', () => mesh.phase === 'ready');
      stage.run(500);
      if (isGraceful) stage.left(guest.index);
      else cluster.crash(guest, false);
    }
    // Two nodes temporarily relay through the third.
    cluster.hold(stage.site(0), stage.site(2));
    cluster.reset(stage.site(0), stage.site(2));
    stage.until('it is relayed', () => mesh.cluster.members().some(({ relayedBy }) => relayedBy !== null));
    cluster.release(stage.site(0), stage.site(2));
  };
  const rest = () => {
    stage.run(400_000);
    return [0, 1, 2].map((node) => {
      const { mesh } = stage.node(node);
      const parts = mesh.components;
      const { ports } = parts;
      const counts = { ...mesh.counts(), ...mesh.history.counts(), ...mesh.presence.counts() };
      return { sizes: sizes(parts, [ports, ...Object.values(ports)]), counts };
    });
  };
  round();
  const before = rest();
  for (let i = 0; i < 3; i++) round();
  for (const [node, { sizes, counts }] of rest().entries()) {
    for (const [what, count] of Object.entries(counts)) t.equal(count, what === 'tombstones' ? 2 * rounds : 0, what);
    const known = before[node].sizes;
    // A probe may be in flight.
    known.set('.membership.prober.probes', 2);
    // The current view caches one replica set per list of replicas, and a node of four leads at most six. No others may remain.
    known.set('.history.memory.logs.packer.current', 6);
    known.set('.history.memory.logs.packer.replicaSets', sizes.get('.history.memory.logs.packer.current') ?? 0);
    // An owner that has been asked keeps an entry, which is a key and a value, until its session ends.
    const { lookups, peers } = stage.node(node).mesh.components;
    const asked = peers.inView.filter((peer) => lookups.requests.get(peer)?.session === peer.session);
    known.set('.lookups.requests', 2 * asked.length);
    const grown = [...sizes].filter(([path, size]) => size > (known.get(path) ?? 0));
    t.strictSame(
      grown.filter(([path]) => !CACHES.test(path) && !ENDED.test(path)),
      [],
    );
  }
});

t.test('Membership: remembers no more departed members than the tombstone limit', async (t) => {
  const testCluster = new TestCluster({ ...PROFILES.lan, tombstones: 10 });
  const [a] = testCluster.addAll(2);
  const { deps } = a as unknown as { deps: object };
  let names = 0;
  const round = (): Map<string, number> => {
    for (let i = 0; i < 20; i++) {
      const record = { ...a.self(), nodeId: `pod-${++names}`, boot: names };
      a.merge([record]);
      testCluster.run(1);
      a.merge([{ ...record, state: i % 2 === 0 ? 'dead' : 'left' }]);
    }
    testCluster.run(30_000);
    return sizes(a, [deps, ...Object.values(deps)]);
  };
  const before = round();
  for (let i = 0; i < 4; i++) round();
  t.strictSame(
    [...round()].filter(([path, size]) => size > before.get(path)! && !CACHES.test(path)),
    [],
  );
});
