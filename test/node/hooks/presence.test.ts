/** Tests presence cleanup and webhook requests on a running node. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from 'tap';
import { WebhookBudget } from '../../../src/api/webhooks/budget.js';
import { Webhook } from '../../../src/api/webhooks/webhook.js';
import { schema } from '../../../src/config/schema.js';
import { TestClock } from '../../listeners/harness.js';
import { until } from '../../support/until.js';
import { Client, startNode } from '../cluster.js';

t.test('Presence: retains no state for a channel that is empty or was only queried', async (t) => {
  const node = await startNode('one', { history: [{ channels: ['*'], size: 0, presence: true }] });
  t.teardown(() => node.close());
  const { mesh } = node;
  const there = (channel: string) =>
    new Promise<number>((resolve) =>
      mesh.presence.list(channel, {}, (outcome) => resolve(outcome.ok ? outcome.clients : -1)),
    );
  const client = await Client.open(node.addresses.clients[0]);
  for (const channel of ['a', 'b', 'c']) {
    await client.request({ op: 'subscribe', channel });
    await until(async () => (await there(channel)) === 1);
  }
  t.equal(mesh.presence.counts()?.recorded, 3);
  client.close();
  for (const channel of ['a', 'b', 'c']) await until(async () => (await there(channel)) === 0);
  t.equal(await there('nobody'), 0);
  // Hooks are notified at the end of the event-loop iteration.
  await until(() => mesh.presence.counts()?.notifying === 0);
  await new Promise(setImmediate);
  t.equal(mesh.presence.counts()?.recorded, 0);
});

t.test('Webhook: leaks no abort listeners and logs a request timeout', async (t) => {
  let answers = true;
  const outside = createServer((request, response) => void (answers && request.resume() && response.end()));
  outside.listen(0, '127.0.0.1');
  await once(outside, 'listening');
  t.teardown(() => outside.close().closeAllConnections());
  const url = `http://127.0.0.1:${(outside.address() as AddressInfo).port}/`;
  const problems: unknown[] = [];
  const log = { debug() {}, info() {}, warn: (_: string, more?: object) => void problems.push(more), error() {} };
  const clock = new TestClock();
  const createWebhook = (timeoutSeconds: number) => {
    const { webhooks } = schema.parse({
      presence: { webhooks: [{ url, timeoutSeconds, maxRetrySeconds: 0 }] },
    }).presence;
    const webhook = new Webhook(webhooks[0], {
      mesh: { nodeId: 'n1' },
      clock,
      log,
      meter: { count() {}, observe() {} },
      webhookBudget: new WebhookBudget(),
    });
    t.teardown(() => webhook.stop());
    return { webhook, send: () => new Promise<void>((done) => webhook.send([{ channel: 'a' }], done)) };
  };
  const { webhook, send } = createWebhook(300);
  for (let i = 0; i < 20; i++) await send();
  // Node.js stores a signal's listeners and dependent signals under symbols.
  const { signal } = (webhook as unknown as { stopped: AbortController }).stopped;
  const signalFields = signal as unknown as Record<symbol, { size?: number } | undefined>;
  const full = Object.getOwnPropertySymbols(signal).filter((name) => (signalFields[name]?.size ?? 0) > 0);
  t.strictSame([problems, full], [[], []]);
  answers = false;
  await Promise.all([createWebhook(0.1).send(), clock.advance(100)]);
  t.strictSame(problems, [{ event: 'webhook_failed', url: url.slice(0, -1), problem: 'timed out after 0.1 s' }]);
});
