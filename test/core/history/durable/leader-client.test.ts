/** Tests the timeouts of requests to a channel's leader. */
import t from 'tap';
import { LeaderClient } from '../../../../src/core/history/durable/service/leader-client.js';
import { testClock } from '../../test-clock.js';

t.test('LeaderClient: after a blocked event loop, only the calls without a response time out', async (t) => {
  const { clock, stall } = testClock();
  const open: ((response: string) => void)[] = [];
  const client = new LeaderClient<null, string>(clock, { send: (_to, _request, done) => open.push(done) }, () => 'a');
  const results: string[] = [];
  const done = (response: string) => results.push(response);
  for (const channel of ['a', 'b'])
    client.send({ channel, timeoutMs: 1000, requestFor: () => null, failure: (why) => why, done });
  stall(5000, () => open[0]('stored'));
  t.strictSame(results, ['stored', 'timeout']);
});

/** Returns a client whose leader refuses every request, and the requests that it has sent. */
function refusedClient() {
  const { clock, pass } = testClock();
  const sent: string[] = [];
  const results: string[] = [];
  const refuse = (_to: string, request: string, done: (response: null) => void) => {
    sent.push(request);
    done(null);
  };
  const client = new LeaderClient<string, string>(clock, { send: refuse }, () => 'a');
  const done = (response: string) => results.push(response);
  const send = (channel: string, request: string) =>
    client.send({ channel, timeoutMs: 22_000, requestFor: () => request, failure: (why) => why, done });
  return { client, send, sent, results, pass };
}

t.test('LeaderClient: a cancelled call is neither repeated nor reported', async (t) => {
  const { client, send, sent, results, pass } = refusedClient();
  const cancel = send('a', 'open');
  cancel();
  cancel();
  pass(30_000);
  t.strictSame({ sent, results, size: client.size }, { sent: ['open'], results: [], size: 0 });
});

t.test('LeaderClient: a refused call backs off to one attempt in 400 ms', async (t) => {
  const { send, sent, pass } = refusedClient();
  send('a', 'open');
  pass(80);
  t.equal(sent.length, 4);
  pass(5000);
  sent.length = 0;
  pass(4000);
  t.equal(sent.length, 10);
});

t.test('LeaderClient: backoff keeps the order within a channel, and does not delay other channels', async (t) => {
  const { send, sent, pass } = refusedClient();
  send('a', 'first');
  pass(5000);
  send('a', 'second');
  send('b', 'other');
  sent.length = 0;
  pass(800);
  t.strictSame(
    sent.filter((one) => one !== 'other'),
    ['first', 'second', 'first', 'second'],
  );
  t.ok(sent.filter((one) => one === 'other').length > 8);
});
