import t from 'tap';
import { KeyStore } from '../../../src/core/idempotency/key-store.js';

t.test('KeyStore: copied keys expire on time although newer keys were stored before them', async (t) => {
  let now = 0;
  const timers = [];
  const clock = { now: () => now, after: (_ms, fn) => timers.push(fn) };
  const store = new KeyStore(
    clock,
    { idempotencyBytes: 1e6 },
    () => true,
    () => t.fail('a key was evicted'),
  );
  const keysAt = (time) => {
    now = time;
    for (const fn of timers.splice(0)) fn();
    return [...store.keys()].map(({ key }) => key);
  };
  const commit = (key, ttlMs) => store.commit({ channel: 'c', key, position: null }, ttlMs, []);
  for (const [key, ttlMs] of Object.entries({ new: 300_000, older: 9000, oldest: 2000, reused: 2500, expired: -1 }))
    commit(key, ttlMs);
  t.strictSame(keysAt(1000), ['new', 'older', 'oldest', 'reused']);
  t.strictSame(keysAt(2600), ['new', 'older', 'reused']);
  commit('reused', 300_000);
  t.strictSame(keysAt(9000), ['new', 'reused']);
  t.strictSame(keysAt(303_000), []);
  t.equal(store.bytes, 0);
});

t.test('KeyStore: outbox rows evict no application’s key, and retry keys evict neither', async (t) => {
  const store = new KeyStore(
    { now: () => 0, after() {} },
    { idempotencyBytes: 10_000, subscriptionBytes: 1e9 },
    () => true,
    () => {},
  );
  const commit = (prefix, count) => {
    for (let i = 0; i < count; i++) store.commit({ channel: 'c', key: `${prefix}${i}`, position: null }, 1000, []);
  };
  commit('own', 10);
  commit('lumesh-outbox:', 100);
  commit('lumesh-retry:', 100);
  for (const key of ['own0', 'lumesh-outbox:80', 'lumesh-retry:99']) t.ok(store.find('c', key), key);
  commit('own', 100);
  for (const key of ['lumesh-outbox:70', 'lumesh-retry:99']) t.ok(store.find('c', key), key);
  t.ok(store.bytes <= 21_000);
});

t.test('KeyStore: outbox keys exceed a large limit by at most 1/12 of the heap', async (t) => {
  const limits = { idempotencyBytes: 10_000, subscriptionBytes: 24_000 / 4 };
  const store = new KeyStore(
    { now: () => 0, after() {} },
    limits,
    () => true,
    () => {},
  );
  for (const prefix of ['own', 'lumesh-outbox:'])
    for (let i = 0; i < 100; i++) store.commit({ channel: 'c', key: `${prefix}${i}`, position: null }, 1000, []);
  t.ok(store.bytes > 11_000 && store.bytes <= 12_000);
});
