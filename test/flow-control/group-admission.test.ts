/** Tests the shares of channel groups in admission control, on a virtual clock. */
import t from 'tap';
import { FairQueue } from '../../src/flow-control/fair-queue.js';
import { groupOf, setup } from './fair-admission-helpers.js';

const causesIn = (warnings) => [...new Set(warnings.map(({ group, channel }) => `${group} ${channel}`))];

for (const batch of [1, 100])
  t.test(`Admission: a group's flood in batches of ${batch} gets no other group of the user refused`, async (t) => {
    const { resource, backend, run, warnings } = setup(undefined, groupOf);
    const cluster = resource(250);
    const [heavy, light] = [
      backend(cluster, { group: () => 'acme', batch }),
      backend(cluster, { group: (i) => i % 99 }),
    ];
    run(10, [heavy, batch === 1 ? 20 : 1], [light, 1]);
    t.ok(heavy.refused > 50, `${heavy.refused} refused`);
    t.equal(light.refused, 0);
    t.ok(light.longestWaitMs < 1000, `the longest wait was ${light.longestWaitMs} ms`);
    t.strictSame(causesIn(warnings), ['acme undefined']);
  });

t.test('Admission: ten floods, one of them outside any group, get no other group refused', async (t) => {
  const { resource, backend, run, warnings } = setup(undefined, groupOf);
  const cluster = resource(1000);
  const heavy = backend(cluster, { group: (i) => (i % 10 === 0 ? '' : `flood${i % 10}`), batch: 1 });
  const light = backend(cluster, { group: (i) => i });
  run(7, [heavy, 60], [light, 1]);
  t.ok(heavy.refused > 1000);
  t.equal(light.refused, 0);
  for (const cause of causesIn(warnings)) t.match(cause, /^(flood\d|undefined) undefined$/);
});

t.test("Admission: a group's flood leaves queue memory for the other groups", async (t) => {
  const { resource, backend, run } = setup(32 * 1_000_000, groupOf);
  const cluster = resource(1000);
  const heavy = backend(cluster, { group: () => 'acme', params: Buffer.alloc(5000) });
  const light = backend(cluster, { group: (i) => i });
  run(1, [heavy, 100], [light, 4]);
  t.ok(heavy.refused > 3000);
  t.equal(light.refused, 0);
});

t.test(
  'Admission: the log names the group whose clients cause each of two backlogs, not the refused one',
  async (t) => {
    const { requests, pass, run, backend, resource, warnings } = setup(undefined, groupOf);
    for (const group of ['acme', 'globex']) {
      const operations = [];
      const flood = {
        send(count) {
          for (let i = 0; i < count; i++) operations.push(requests.begin(`${group}:${operations.length}`));
        },
      };
      flood.send(500);
      const light = backend(resource(1000), { user: 'app', group: () => 'quiet', channels: 1 });
      light.send(20);
      run(4.1, [flood, 10]);
      t.equal(light.refused, 20);
      t.strictSame(causesIn(warnings.splice(0)), [`${group} undefined`]);
      t.equal(requests.isOverloadedBy({ user: 'app', channel: 'quiet:busy-0' }), false);
      for (const operation of operations) requests.end(operation);
      pass(5000);
    }
  },
);

t.test(
  'Admission: an overload that is spread over thousands of groups names none, and keeps the queue short',
  async (t) => {
    const { resource, backend, run, pass, requests, warnings } = setup(undefined, groupOf);
    const everyone = backend(resource(100), { user: 'app', group: (i) => i });
    run(10, [everyone, 10]);
    t.strictSame(causesIn(warnings), ['undefined undefined']);
    t.ok(requests.waiting < 200, `${requests.waiting} requests wait`);
    pass(5000);
    t.equal(requests.waiting, 0);
  },
);

t.test("Admission: a group's large requests leave queue memory for the other groups", async (t) => {
  const { resource, backend } = setup(32 * 1_000_000, groupOf);
  const cluster = resource(1);
  backend(cluster, { group: () => 'acme', batch: 1000, params: Buffer.alloc(270_000) }).send(10);
  const light = backend(cluster, { group: (i) => i });
  light.send(10);
  t.equal(light.refused, 0);
});

/** Returns the numbers of large and small requests that start after each sample of the API port. */
function startsAfter(samples, groups) {
  const { requests, resource, backend, pass } = setup(undefined, groups);
  const cluster = resource(10_000);
  const [large, small] = [101, 100].map((batch) => backend(cluster, { user: `${batch}`, group: () => batch, batch }));
  large.send(1000);
  small.send(1000);
  return samples.map((isCongested) => {
    large.started = small.started = 0;
    requests.reportPort(isCongested);
    pass(250);
    return [large.started > 0 && 'large', small.started > 0 && 'small'].filter(Boolean).join();
  });
}

t.test("Admission: a congested port holds back the groups' large requests, but does not starve them", async (t) => {
  const [held, free] = ['small', 'large,small'];
  const samples = [true, false, true, true, true, true, true];
  t.strictSame(startsAfter(samples, groupOf), [held, free, held, held, held, free, held]);
  t.strictSame(startsAfter([true], undefined), [free]);
});

function queueOf(groupOfChannel = groupOf) {
  const steps = { count: 0 };
  // The queue reads the time once for each turn.
  const queue = new FairQueue(
    () => steps.count++,
    ({ channel }) => groupOfChannel(channel),
  );
  const add = (user, channel, operations = 1) => {
    const item = { user, channel, operations, bytes: 0 };
    queue.add(item);
    return item;
  };
  const take = (count, hasRoom = (_channel) => true) => {
    const started = [];
    while (started.length < count && queue.startNext(hasRoom, (item) => started.push(item) && item.operations));
    return started;
  };
  return { queue, steps, add, take };
}

t.test('FairQueue: thousands of groups give a user no more than the share of a user with one', async (t) => {
  const { add, take } = queueOf();
  for (let i = 0; i < 5000; i++) add('many', `${i}:a`);
  for (let i = 0; i < 5000; i++) add('one', 'acme:a');
  t.equal(take(2000).filter(({ user }) => user === 'one').length, 1000);
});

t.test('FairQueue: groups get equal numbers of operations, whatever the size of their batches', async (t) => {
  const { add, take } = queueOf();
  for (let i = 0; i < 10; i++) add('app', `large:${i}`, 100);
  for (let i = 0; i < 1000; i++) add('app', `small:${i}`);
  t.equal(take(505).filter(({ operations }) => operations === 100).length, 5);
});

t.test('FairQueue: a group keeps its turns while new groups keep arriving', async (t) => {
  const { add, take } = queueOf();
  for (let i = 0; i < 3; i++) add('app', 'old:a', 10);
  const started = Array.from({ length: 100 }, (_, i) => add('app', `${i}:a`) && take(1)[0].channel);
  t.equal(started.filter((channel) => channel === 'old:a').length, 3);
});

t.test('FairQueue: a group without room does not block one that has just had a large batch', async (t) => {
  const { add, take } = queueOf();
  add('app', 'full:a');
  const batches = [add('app', 'acme:a', 1000), add('app', 'acme:b', 1000)];
  t.strictSame(
    take(3, (channel) => channel !== 'full:a'),
    batches,
  );
});

for (const operations of [1, 1000])
  t.test(`FairQueue: items of ${operations} operations cost as many turns in 5,000 groups as in 50`, async (t) => {
    const turnsPerItem = (groups) => {
      const { queue, steps, add, take } = queueOf();
      for (let i = 0; i < 10_000; i++) add('app', `${i % groups}:a`, operations);
      steps.count = 0;
      t.equal(take(10_001).length, 10_000);
      t.strictSame([queue.size, queue.bytes, [...queue.operationsByGroup()]], [0, 0, []]);
      return steps.count / 10_000;
    };
    t.ok(turnsPerItem(5000) <= turnsPerItem(50));
    t.ok(turnsPerItem(5000) <= 3);
  });

t.test("FairQueue: a channel's items stay in order if its group changes, and then use the new group", async (t) => {
  let group = 'before';
  const { queue, add, take } = queueOf(() => group);
  add('app', 'other');
  const items = [add('app', 'a'), add('app', 'a')];
  group = 'after';
  items.push(add('app', 'a'));
  t.strictSame(
    take(3, (channel) => channel === 'a'),
    items,
  );
  add('app', 'a', 7);
  t.strictSame(Object.fromEntries(queue.operationsByGroup()), { before: 1, after: 7 });
});
