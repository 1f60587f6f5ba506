import { createHash } from 'node:crypto';
import HashRing from 'hashring';
import t from 'tap';
import { hash128 } from '../../../src/core/peers/hash128.js';
import { Ring } from '../../../src/core/peers/ring.js';
import { name } from '../membership/test-cluster.js';

const shape = { replicateAllUpTo: 8, replicas: 3 };
const ids = (count: number): string[] => Array.from({ length: count }, (_, i) => name(i));
const channels = Array.from({ length: 3000 }, (_, i) => `user:${i}`);

t.test('Ring: every member owns every channel up to replicateAllUpTo members', async (t) => {
  const ring = new Ring(ids(8), shape);
  t.strictSame(ring.owners('c'), ids(8));
  t.equal(ring.owners('c'), ring.owners('d'), 'all channels share one array');
  t.equal(new Ring(ids(9), shape).owners('c').length, 3);
  t.strictSame(new Ring([], shape).owners('c'), [], 'a mesh of leaving members has no owners');
});

t.test(
  'Ring: spreads history replicas and leaders over the members when every member owns every channel',
  async (t) => {
    const ring = new Ring(ids(5), shape);
    const replicas = channels.map((channel) => ring.replicas(channel));
    t.ok(replicas.every((three) => new Set(three).size === 3));
    const leads = ids(5).map((id) => replicas.filter(([first]) => first === id).length);
    t.ok(Math.min(...leads) > channels.length / 10, `channels led by each member: ${leads}`);
  },
);

t.test('Ring: returns no more owners than there are members', async (t) => {
  t.equal(new Ring(ids(2), { replicateAllUpTo: 0, replicas: 3 }).owners('c').length, 2);
});

t.test('Ring: owners are distinct and equal for rings with the same members', async (t) => {
  const one = new Ring(ids(50), shape);
  const other = new Ring(ids(50), shape);
  const owners = channels.map((channel) => one.owners(channel));
  t.ok(owners.every((three) => new Set(three).size === 3));
  t.strictSame(
    channels.map((channel) => other.owners(channel)),
    owners,
  );
});

t.test('Ring: matches hashring, including at sizes where its default loses virtual nodes', async (t) => {
  const hash = (text: string): Buffer => {
    const { a, b, c, d } = hash128(text);
    const bytes = Buffer.alloc(16);
    [a, b, c, d].forEach((word, i) => bytes.writeUInt32LE(word, 4 * i));
    return bytes;
  };
  for (const count of [9, 14, 28, 49, 98]) {
    const ring = new Ring(ids(count), shape);
    const reference = new HashRing(Object.fromEntries(ids(count).map((id) => [`/${id}`, { vnodes: 150 }])), hash);
    const some = channels.slice(0, 300);
    t.strictSame(
      some.map((channel) => ring.owners(channel)),
      some.map((channel) => reference.range(channel, 3).map((server) => server.slice(1))),
      `${count} members`,
    );
  }
});

t.test('Ring: returns the same owners regardless of the previous ring', async (t) => {
  // Rings in one process share a cache, so the test builds them in two different orders.
  const views = [ids(60), ids(61), ids(61).slice(3), ids(200), ids(40), ids(60)];
  const expected = views.map((view) => channels.slice(0, 200).map((channel) => new Ring(view, shape).owners(channel)));
  const shuffledViews = [3, 0, 5, 2, 4, 1];
  for (const i of shuffledViews) {
    const ring = new Ring(views[i], shape);
    t.strictSame(
      channels.slice(0, 200).map((channel) => ring.owners(channel)),
      expected[i],
    );
  }
});

t.test('Ring: a join moves a proportional share of channels, and only to the new member', async (t) => {
  const before = new Ring(ids(49), shape);
  const after = new Ring(ids(50), shape);
  let moved = 0;
  for (const channel of channels) {
    const old = before.owners(channel);
    const now = after.owners(channel);
    const added = now.filter((id) => !old.includes(id));
    if (added.length > 0) {
      moved += 1;
      t.strictSame(added, [name(49)], `${channel} moves to the new member only`);
    }
  }
  t.ok(moved < (2 * 3 * channels.length) / 50, `${moved} channels moved`);
});

t.test('Ring: distributes channels evenly', async (t) => {
  const ring = new Ring(ids(20), shape);
  const counts = new Map<string, number>();
  const many = 60_000;
  for (let i = 0; i < many; i++) {
    for (const owner of ring.owners(`c${i}`)) counts.set(owner, (counts.get(owner) ?? 0) + 1);
  }
  const mean = (many * 3) / 20;
  for (const [id, count] of counts)
    t.ok(Math.abs(count / mean - 1) < 0.15, `${id} owns ${count} channels; the mean is ${mean}`);
});

t.test('Ring: accepts node IDs that have a special meaning in hashring', async (t) => {
  const odd = ['10.0.0.1:6788', '7', '__proto__', 'a:b:c', 'constructor', 'weight', 'x', 'y', 'z'].sort();
  const ring = new Ring(odd, shape);
  const seen = new Set(channels.flatMap((channel) => ring.owners(channel)));
  t.strictSame([...seen].sort(), odd);
});

/** Returns a ring whose zones have the given numbers of members. */
function zonedRing(sizes: readonly number[], replicas = 3): { ring: Ring; zones: Map<string, string> } {
  const names = sizes.flatMap((size, zone) => Array<string>(size).fill(`zone-${zone}`));
  const zones = new Map(names.map((zone, i) => [`node-${i}`, zone]));
  return { ring: new Ring([...zones.keys()].sort(), { ...shape, replicas }, zones), zones };
}

t.test('Ring: spreads replicas evenly over zones and keeps the leader and the owners', async (t) => {
  const cases: [sizes: number[], replicas: number, spread: string][] = [
    [[4, 4], 3, '1,2'],
    [[11, 1], 3, '1,2'],
    [[4, 4, 4], 3, '1,1,1'],
    [[9, 1, 1, 2], 3, '1,1,1'],
    [[5, 5], 4, '2,2'],
    [[6, 6, 1], 5, '1,2,2'],
    [[2, 1], 5, '1,2'],
    [[4, 4], 1, '1'],
  ];
  for (const [sizes, replicas, spread] of cases) {
    const { ring, zones } = zonedRing(sizes, replicas);
    const plain = new Ring([...zones.keys()].sort(), { ...shape, replicas });
    const spreads = ring.replicaSets().map((list) => {
      const used = [...new Set(list)].map((id) => zones.get(id));
      return [...new Set(used)].map((zone) => used.filter((other) => other === zone).length).sort();
    });
    t.strictSame([...new Set(spreads.map(String))], [spread], `zones of ${sizes}, ${replicas} replicas`);
    t.ok(channels.every((channel) => ring.replicas(channel)[0] === plain.replicas(channel)[0]));
    t.ok(channels.every((channel) => `${ring.owners(channel)}` === `${plain.owners(channel)}`));
  }
});

t.test('Ring: zones change nothing if all members share one or no two members do', async (t) => {
  for (const sizes of [[5], [1, 1, 1, 1, 1]]) {
    const { ring, zones } = zonedRing(sizes);
    const plain = new Ring([...zones.keys()], shape);
    t.ok(channels.every((channel) => `${ring.replicas(channel)}` === `${plain.replicas(channel)}`));
  }
});

t.test('Ring: replicaSets returns exactly the lists that channels can have', async (t) => {
  for (const sizes of [[4], [2, 2], [3, 1, 1], []]) {
    const { ring } = zonedRing(sizes);
    const seen = new Set(channels.map((channel) => `${ring.replicas(channel)}`));
    t.strictSame(ring.replicaSets().map(String).sort(), [...seen].sort(), `zones of ${sizes}`);
  }
});

// Durable history recomputes placement from member lists on disk. Do not update these values: a different placement
// needs a new storage format.
t.test('Ring: placement is fixed, because it is part of the storage format', async (t) => {
  const fingerprint = (sizes: number[], replicas: number): string => {
    const { ring } = zonedRing(sizes, replicas);
    const placement = JSON.stringify([...channels, 'zürich', ''].map((channel) => ring.replicas(channel)));
    return createHash('sha256').update(placement).digest('hex').slice(0, 16);
  };
  t.strictSame(zonedRing([4, 4]).ring.replicas('orders.1'), ['node-6', 'node-2', 'node-4']);
  t.equal(fingerprint([5], 3), 'a4c9bf69f17e1372');
  t.equal(fingerprint([4, 4], 3), 'af62bab6b3d68f56');
  t.equal(fingerprint([9, 1, 1, 2], 3), '91abfe7a056922b8');
  t.equal(fingerprint([6, 6, 1], 5), 'ae60371f0e77fb0d');
});

t.test('hash128: returns fixed values, so that all versions compute the same owners', async (t) => {
  t.strictSame(hash128(''), { a: 2082242419, b: 1879029316, c: 3947416195, d: 3038222121 });
  t.strictSame(hash128('n1'), { a: 2153074076, b: 2337555196, c: 2369711429, d: 3237912989 });
  t.strictSame(hash128('zürich 7'), { a: 2297200063, b: 3859778165, c: 3818134058, d: 2866268915 });
});
