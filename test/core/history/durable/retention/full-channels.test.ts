/** Publishes to durable channels that have reached their `size`. */
import t from 'tap';
import { MAX_SCHEDULED, VisitSchedule } from '../../../../../src/core/history/log/visit-schedule.js';
import { quietScenario } from '../../../../../src/sim/durable/scenario.js';
import { ConsumerStage } from '../../../../sim/stages/consumer-stage.js';

/** Longer than two publish timeouts. */
const QUIET_MS = 4100;

/** Returns a stage whose channel is full and quiet, with the messages from 0 to `size - 1`. */
function fullStage(size, { tuning = {}, nodes = 3, ...channel } = {}) {
  const quiet = quietScenario();
  const stage = new ConsumerStage({
    nodes,
    channels: [{ ...quiet.channels[0], size, ...channel }],
    tuning: { ...quiet.tuning, ...tuning },
  });
  for (let id = 0; id < size; id++) stage.publish(stage.replicas[0]);
  return stage.run(QUIET_MS);
}

const counts = (stage) => stage.replicas.map(({ disk }) => disk.logs.get('orders').entries.size);

/** Starts a publish that reaches only the leader's disk. */
function publishToLeaderOnly(stage) {
  const [leader, ...followers] = stage.replicas;
  for (const { disk } of followers) disk.stall(60_000);
  stage.send(leader);
  stage.run(100);
}

for (const size of [1, 3]) {
  const ids = (from) => Array.from({ length: size }, (_, i) => from + i);

  for (const nodes of [1, 3])
    t.test(`Full channel: a publish takes one write, with size ${size} on ${nodes} nodes`, async (t) => {
      const stage = fullStage(size, { nodes });
      let writes = 0;
      for (const { disk } of stage.replicas)
        disk.onWrite = ({ changes }) => {
          writes += changes.length;
        };
      for (let i = 0; i < 3; i++) {
        stage.publish(stage.replicas[0]);
        t.strictSame(counts(stage), Array(nodes).fill(size));
        stage.run(10_000);
      }
      t.equal(writes, 3 * nodes);
      t.strictSame(stage.read(stage.replicas[0]), ids(3));
    });

  for (const durableInlineBytes of [1, 131_072])
    t.test(
      `Full channel: ${size} messages stay if a takeover loses the publish, with ${durableInlineBytes} inline bytes`,
      async (t) => {
        const stage = fullStage(size, { tuning: { durableInlineBytes } });
        const [leader, ...followers] = stage.replicas;
        publishToLeaderOnly(stage);
        t.strictSame([...leader.disk.logs.get('orders').entries.keys()], ids(2), 'the leader has removed offset 1');
        stage.crash(leader, ...followers);
        for (const { disk } of followers) disk.resume();
        t.strictSame(
          stage
            .boot(...followers)
            .run(60_000)
            .read(followers[0]),
          ids(0),
        );
        t.strictSame(stage.boot(leader).settle().read(leader), ids(0));
        for (const site of stage.replicas) t.strictSame(stage.stored(site), ids(0));
        t.strictSame(stage.end(), []);
      },
    );

  t.test(`Full channel: a takeover that adopts the publish retains ${size} messages`, async (t) => {
    const stage = fullStage(size);
    const sites = stage.replicas;
    publishToLeaderOnly(stage);
    stage.crash(...sites);
    for (const { disk } of sites) disk.resume();
    t.strictSame(
      stage
        .boot(...sites)
        .settle()
        .read(sites[1]),
      ids(1),
    );
    t.strictSame(stage.end(), []);
  });

  t.test(
    `Full channel: a read that waits for the takeover of an undelivered publish returns ${size} messages`,
    async (t) => {
      const stage = fullStage(size);
      const [leader, follower, lost] = stage.replicas;
      for (const { disk } of [follower, lost]) disk.stall(60_000);
      stage.send(leader);
      const results = [];
      stage
        .run(100)
        .turn(leader, () => stage.sim.workload.read(leader.node, stage.model, (found) => results.push(found)));
      stage.run(100).crash(lost);
      follower.disk.resume();
      stage.run();
      t.strictSame(results, [ids(1)]);
    },
  );

  t.test(`Full channel: a read during an uncommitted publish returns ${size} messages`, async (t) => {
    const stage = fullStage(size);
    const [leader, follower] = stage.replicas;
    follower.disk.stall(300);
    stage.send(leader);
    t.strictSame(stage.run(50).read(leader), ids(1));
    t.strictSame(stage.end(), []);
  });
}

t.test('Full channel: a consumer misses no message because of an uncommitted publish', async (t) => {
  const stage = fullStage(2);
  const [leader, ...followers] = stage.replicas;
  publishToLeaderOnly(stage);
  const messages = stage.startPull(leader);
  stage.run(100).crash(leader, ...followers);
  for (const { disk } of followers) disk.resume();
  t.strictSame(messages, []);
  t.strictSame(
    stage
      .boot(...followers)
      .run(60_000)
      .pull(followers[0]),
    ['1:1', '2:1'],
  );
});

t.test('Full channel: a pull during a publish receives the messages that remain', async (t) => {
  const stage = fullStage(2);
  const [leader, follower] = stage.replicas;
  follower.disk.stall(300);
  stage.send(leader);
  const first = stage.run(50).pull(leader);
  t.strictSame([...first, ...stage.pull(leader)], ['2:1', '3:1']);
});

t.test('Full channel: a refused publish removes nothing', async (t) => {
  const stage = fullStage(2, { whenFull: 'refuse' });
  const [leader] = stage.replicas;
  t.strictSame(stage.pull(leader, { leaseMs: 600_000 }), ['1:1', '2:1']);
  t.equal(stage.run(QUIET_MS).publish(leader), null);
  t.strictSame(stage.read(leader), [0, 1]);
  t.ok(stage.ack(leader, 1));
  t.equal(stage.run(QUIET_MS).publish(leader), 3);
  t.strictSame(stage.read(leader), [1, 3]);
});

t.test('Full channel: with two replicas, the displaced message stays until the publish is committed', async (t) => {
  const stage = fullStage(2, { nodes: 2 });
  for (let i = 0; i < 3; i++) stage.run(QUIET_MS).publish(stage.replicas[0]);
  t.strictSame(counts(stage), [3, 3]);
  t.strictSame(counts(stage.run(8000)), [2, 2]);
});

t.test('Full channel: recent messages stay for retries, and are removed later without a scan', async (t) => {
  const stage = fullStage(2, { tuning: { durableCacheChannels: 0 } });
  const [leader] = stage.replicas;
  const { store } = leader.disk;
  const list = t.capture(store, 'list', store.list);
  stage.publish(leader);
  stage.publish(leader);
  t.strictSame(counts(stage), [3, 3, 3]);
  t.strictSame(counts(stage.run(10_000)), [2, 2, 2]);
  t.notOk(
    list.args().some(([after]) => after === ''),
    'no listing starts at the first channel',
  );
});

t.test(
  'VisitSchedule: returns each due channel once, and leaves the latest ones to a scan if it is full',
  async (t) => {
    const schedule = new VisitSchedule();
    for (let i = 0; i < MAX_SCHEDULED; i++) schedule.set(`c${i}`, 1000 * i);
    schedule.set('c1', 10_000);
    t.equal(schedule.scanAt, Number.POSITIVE_INFINITY);
    schedule.set('another', 0);
    t.equal(schedule.scanAt, (1000 * MAX_SCHEDULED) / 2);
    schedule.set('c2', schedule.scanAt);
    t.strictSame(schedule.takeDue(3000, 2), ['c0', 'c3']);
    t.strictSame(schedule.takeDue(3000, 2), ['another']);
    t.strictSame(schedule.takeDue(3000, 2), []);
    t.equal(schedule.takeDue(schedule.scanAt, MAX_SCHEDULED).length, MAX_SCHEDULED / 2 - 3);
  },
);
