import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { ConnectionCounter } from '../../../src/adapters/pusher/connection-counts.js';

t.test('ConnectionCounter: includes a count that arrived while this process was stalled', async (t) => {
  let now = 0;
  const timers: (() => void)[] = [];
  const after = (_ms, fn) => {
    timers.push(fn);
    return () => {};
  };
  const mesh = { cluster: { members: () => [{ nodeId: 'other' }] } };
  const request = { send: (_nodeId, _appId, done) => setImmediate(7).then(done) };
  const counter = new ConnectionCounter({ mesh, clock: { now: () => now, after } }, request, 'app');
  const count = new Promise((resolve) => counter.count(resolve));
  now = 5000;
  timers[0]();
  t.strictSame(await count, { connections: 7, missing: [] });
});

t.test('ConnectionCounter: keeps the last count of a silent node until it leaves the cluster', async (t) => {
  let members = [{ nodeId: 'other' }];
  const responses = [7, null];
  const mesh = { cluster: { members: () => members } };
  const request = { send: (_nodeId, _appId, done) => done(responses.shift()) };
  const counter = new ConnectionCounter({ mesh, clock: { now: () => 0, after: () => () => {} } }, request, 'app');
  const count = () => new Promise((resolve) => counter.count(resolve));
  t.strictSame(await count(), { connections: 7, missing: [] });
  t.strictSame(await count(), { connections: 7, missing: ['other'] });
  members = [];
  t.strictSame(await count(), { connections: 0, missing: [] });
});
