/** Tests admission control on a virtual clock, with a model of a cluster that has a fixed capacity. */
import t from 'tap';
import { ignore, setup } from './admission-helpers.js';

t.test('Admission: a burst with four seconds of work succeeds, even if its callers have disconnected', async (t) => {
  const { counts, pass, request } = setup(1000);
  for (let i = 0; i < 10; i++) {
    request(400, { isCancelled: () => true });
    pass(150);
  }
  pass(3000);
  t.match(counts, { completed: 4000, refused: 0 });
});

t.test('Admission: a paused process does not refuse its queue', async (t) => {
  const { counts, pass, stall, request } = setup(1000);
  request(1000);
  stall(30_000, () => request(10));
  pass(2000);
  t.match(counts, { completed: 1010, refused: 0 });
});

t.test('Admission: operations that never end block only channels with history, for two seconds', async (t) => {
  const { counts, pass, request } = setup(0.001);
  request(257);
  t.equal(counts.started, 256);
  request(1, { channels: () => ['plain'] });
  t.equal(counts.started, 257);
  pass(2100);
  t.equal(counts.started, 258);
});

t.test('Admission: the queue has a memory limit, and an overload drops abandoned requests', async (t) => {
  const { counts, pass, request } = setup(1000, 32 * 100_000);
  request(256);
  request(1, { params: Buffer.alloc(100_000), isCancelled: () => true });
  request(1);
  t.match(counts, { refused: 1, drops: 1 });
  pass(1000);
  t.match(counts, { started: 256, refused: 2, drops: 1 });
});

for (const roundTripMs of [1, 250])
  t.test(
    `Admission: in a storm, every accepted login ends in time (subscribes arrive after ${roundTripMs} ms)`,
    async (t) => {
      const { counts, clock, pass, connect, subscribe } = setup(200);
      connect(5000, () => clock.after(roundTripMs, subscribe));
      pass(4500);
      t.equal(counts.started + counts.refused, 5000);
      t.ok(counts.completed > 700, `${counts.completed} completed`);
      t.ok(counts.slowestMs < 4000, `the slowest took ${counts.slowestMs} ms`);
    },
  );

t.test('Admission: silent clients, clients that do not read, and old connections hold no login slots', async (t) => {
  const withUnread = (bytes) => ({ hasRoom: (maxBytes) => bytes <= maxBytes });
  for (const client of [null, withUnread(4097), withUnread(500_000), { ageSeconds: 60 }]) {
    const { counts, pass, connect, subscribe } = setup(0.001);
    connect(5000, () => client && subscribe(client));
    pass(1000);
    t.match(counts, { started: 5000, refused: 0 });
  }
});

t.test('Admission: a handshake whose client has disconnected is not started and is not an overload', async (t) => {
  const { counts, pass, connect } = setup(1);
  connect(130, ignore, { isCancelled: () => true });
  pass(1000);
  t.match(counts, { started: 128, refused: 2, drops: 0 });
});

t.test('Admission: a cluster that is too slow for the initial limit lowers it', async (t) => {
  const { counts, clock, pass, connect, subscribe } = setup(10);
  for (let second = 0; second < 90; second++) {
    if (second === 60) Object.assign(counts, { slowestMs: 0, completed: 0 });
    connect(50, () => clock.after(20, subscribe));
    pass(1000);
  }
  t.ok(counts.slowestMs < 5000, `the slowest took ${counts.slowestMs} ms`);
  t.ok(counts.completed > 270, `${counts.completed} completed`);
});
