/** A small campaign through a gateway that is 2 ms away. The benchmark `campaign` runs it at full size. */
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { Client } from '../../node/cluster.js';
import { Cluster } from '../../processes/cluster.js';
import { until } from '../../support/until.js';

const CALLS = 10;

t.test('Campaign: a gateway makes broadcasts wait while its owner is silent, and delivers each one once', async (t) => {
  const cluster = await Cluster.start(2, (id) => (id === 'node-2' ? ['node.role=gateway'] : []), { roundTripMs: 2 });
  t.teardown(() => cluster.stop());
  const [owner, gateway] = cluster.nodes;
  const url = `http://${gateway.addresses.api}`;
  const calls = Array.from({ length: CALLS }, (_, call) => Array.from({ length: 1000 }, (_, i) => `user:${call}.${i}`));
  const device = await Client.open(owner.addresses.clients[0]);
  t.teardown(() => device.close());
  for (const channels of calls) await device.request({ op: 'subscribe', channel: channels.at(-1) });

  cluster.block(owner, gateway);
  const lumesh = new Lumesh({ url, timeoutSeconds: 90, attemptTimeoutSeconds: 90 });
  const sent = Promise.all(calls.map((channels, i) => lumesh.broadcast(channels, `${i}`, { idempotencyKey: null })));
  const reports = (metric: RegExp) => async () => metric.test(await (await fetch(`${url}/metrics`)).text());
  await until(reports(/admission_waiting\{.*"requests".*\} [1-9]/), 'a broadcast waits');
  await until(reports(/drops_total\{.*"lookup_timeout".*\} [1-9]/), 'a lookup times out');
  cluster.heal();

  const results = (await sent).flatMap((response) => response.results);
  t.equal(results.filter((result) => 'error' in result).length, 0);
  await lumesh.publish(calls[0].at(-1)!, 'end');
  const received: string[] = [];
  for (let text = await device.text(); text !== 'end'; text = await device.text()) received.push(text);
  t.strictSame(received.sort(), Object.keys(calls));
});
