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
