import t from 'tap';
import { CommittedRouter } from '../../../../src/core/history/leader/committed-router.js';
import { withTargets } from '../../../../src/core/message/erasure.js';
import { testClock } from '../../test-clock.js';

/** Creates a `CommittedRouter` whose router refuses the channels for which `state.isFull` returns true. */
function refusing(historyQueueBytes = 1e9) {
  const { clock, pass } = testClock();
  const state = { isFull: () => true, attempts: 0, routed: [], abandoned: [] };
  const router = {
    publish({ channel }) {
      state.attempts++;
      if (state.isFull(channel)) return { text: 'full' };
      state.routed.push(channel);
      return null;
    },
    abandon: ({ channel }) => state.abandoned.push(channel),
  };
  const tuning = { historyQueueBytes, publishTimeoutMs: 1000 };
  const committed = new CommittedRouter({ host: { router } }, { clock, tuning });
  const route = (channel, fields = {}) =>
    committed.route({ channel, data: new Uint8Array(800), binary: true, ...fields }, () => {});
  return { state, route, pass };
}

t.test('CommittedRouter: abandons a message after twice the publish timeout, and then stops retrying', async (t) => {
  const { state, route, pass } = refusing();
  route('a');
  pass(1900);
  t.strictSame(state.abandoned, []);
  pass(200);
  t.strictSame(state.abandoned, ['a']);
  state.attempts = 0;
  pass(1000);
  t.equal(state.attempts, 0);
});

t.test('CommittedRouter: abandons new messages while the waiting ones exceed the byte limit', async (t) => {
  const { state, route, pass } = refusing(2500);
  for (const channel of 'aaaabc') route(channel);
  t.strictSame(state.abandoned, ['c'], 'a channel keeps only two messages');
  state.isFull = (channel) => channel === 'd';
  pass(60);
  route('d');
  t.strictSame(state.routed, ['a', 'a', 'b']);
  t.strictSame(state.abandoned, ['c'], 'the routed messages have freed their bytes');
});

t.test('CommittedRouter: a round of retries ends early if the queue is full for many channels', async (t) => {
  const { state, route, pass } = refusing();
  const channels = Array.from({ length: 10_000 }, (_, i) => `c${i}`);
  for (const channel of channels) route(channel);
  state.attempts = 0;
  pass(60);
  t.equal(state.attempts, 100);
  state.isFull = (channel) => channel === 'c0';
  pass(50);
  t.strictSame(state.routed, channels.slice(1), 'one full channel does not delay the others');
});

t.test('CommittedRouter: does not retry a message after an erasure', async (t) => {
  const { state, route, pass } = refusing();
  route('a');
  route('a', { position: { epoch: 'e', offset: 2 }, headers: withTargets('', 2, [1]) });
  t.strictSame(state.abandoned, ['a']);
  state.isFull = () => false;
  pass(60);
  t.strictSame(state.routed, ['a'], 'only the erasure is retried');
});
