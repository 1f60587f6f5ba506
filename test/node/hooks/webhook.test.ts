/** Tests presence webhooks against a real HTTP server. */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { Webhook as Verifier } from 'standardwebhooks';
import t, { type Test } from 'tap';
import { WebhookBudget } from '../../../src/api/webhooks/budget.js';
import { Webhook } from '../../../src/api/webhooks/webhook.js';
import { schema } from '../../../src/config/schema.js';
import { TestClock } from '../../listeners/harness.js';
import { until } from '../../support/until.js';

type Respond = (response: ServerResponse, attempt: number, body: string) => void;

async function setUp(t: Test, respond: Respond, settings: object = {}, credentials = '') {
  const requests: { headers: Record<string, string>; body: string }[] = [];
  const server = createServer(async (request, response) => {
    requests.push({ headers: request.headers as Record<string, string>, body: await text(request) });
    respond(response, requests.length, requests.at(-1)!.body);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const url = `http://${credentials}127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const [lines, outcomes]: string[][] = [[], []];
  const note = (message: string, fields?: object) => void lines.push(`${message} ${JSON.stringify(fields)}`);
  const log = { debug: note, info: note, warn: note, error: note };
  const meter = { count: (_: string, __?: number, outcome = '') => void outcomes.push(outcome), observe() {} };
  const [config] = schema.parse({ presence: { webhooks: [{ url, ...settings }] } }).presence.webhooks;
  const clock = new TestClock();
  const webhook = new Webhook(config, {
    clock,
    mesh: { nodeId: 'n1' },
    log,
    meter,
    webhookBudget: new WebhookBudget(),
  });
  t.teardown(() => webhook.stop());
  /** The clock advances only after a failure, by enough for its backoff, so no request times out. */
  const send = async (events = [{ channel: 'Zoë' }]) => {
    let isDone = false;
    let seen = lines.length;
    webhook.send(events, () => {
      isDone = true;
    });
    await until(async () => {
      if (lines.length > seen && /retrying/.test(lines[seen++])) await clock.advance(1000);
      return isDone;
    });
  };
  return { requests, lines, outcomes, send, clock };
}

const failOnce: Respond = (response, attempt) => response.writeHead(attempt === 1 ? 500 : 204).end();

t.test('Webhook: the Standard Webhooks library verifies requests, and a retry keeps its ID', async (t) => {
  const encoded = `whsec_${Buffer.alloc(24, 0xfe).toString('base64')}`;
  for (const [secret, verifier] of [
    [encoded, new Verifier(encoded)],
    ['plain text', new Verifier('plain text', { format: 'raw' })],
  ] as const) {
    const { requests, send } = await setUp(t, failOnce, { secret });
    await send();
    await send();
    for (const { body, headers } of requests)
      t.strictSame(verifier.verify(body, headers), { node: 'n1', events: [{ channel: 'Zoë' }] });
    const [first, retry, next] = requests.map(({ headers }) => headers['webhook-id']);
    t.equal(retry, first);
    t.not(next, first);
  }
});

t.test('Webhook: URL credentials are sent as Basic authentication and are not logged', async (t) => {
  const { requests, lines, send } = await setUp(t, failOnce, {}, 'hook:s3cret%40%C3%BC@');
  await send();
  t.equal(requests[1].headers.authorization, `Basic ${Buffer.from('hook:s3cret@ü').toString('base64')}`);
  t.equal(lines.length, 1);
  t.notMatch(lines[0], /s3cret/);
});

t.test('Webhook: no request is sent before Retry-After has passed', async (t) => {
  for (const after of ['600', new Date(Date.now() + 600_000).toUTCString()]) {
    const { requests, outcomes, send } = await setUp(t, (r) => r.writeHead(429, { 'retry-after': after }).end());
    await send();
    await send();
    t.strictSame([requests.length, outcomes], [1, ['given_up', 'given_up']], 'it exceeds maxRetrySeconds');
  }
  const { outcomes, send } = await setUp(t, (r, n) => r.writeHead(n === 1 ? 503 : 200, { 'retry-after': '1' }).end());
  await send();
  t.strictSame(outcomes, ['failed', 'delivered']);
});

t.test('Webhook: status 413 splits a request, and drops only a single event that is too large', async (t) => {
  const accepted: string[] = [];
  const { send, outcomes } = await setUp(t, (response, _attempt, body) => {
    if (body.length > 1000) return response.writeHead(413).end();
    accepted.push(...JSON.parse(body).events.map(({ channel }: { channel: string }) => channel.trim()));
    response.end();
  });
  const names = Array.from({ length: 20 }, (_, i) => String(i));
  await send(names.map((name) => ({ channel: name.padEnd(name === '7' ? 2000 : 200) })));
  t.strictSame(accepted, names.toSpliced(7, 1));
  t.equal(outcomes.filter((outcome) => outcome === 'given_up').length, 1);
});

t.test('Webhook: status 410 disables the endpoint', async (t) => {
  const { requests, outcomes, lines, send } = await setUp(t, (response) => response.writeHead(410).end());
  await send();
  await send();
  t.strictSame([requests.length, outcomes, lines.length], [1, ['given_up', 'given_up'], 1]);
});

t.test('Webhook: 100 Continue and a long response body are ignored', async (t) => {
  const { outcomes, send } = await setUp(t, (response) => {
    response.writeContinue();
    response.end(Buffer.alloc(1_000_000));
  });
  await send();
  await send();
  t.strictSame(outcomes, ['delivered', 'delivered']);
});

t.test('Webhook: a 200 response that breaks off or does not end in time is retried', async (t) => {
  const { outcomes, lines, send, clock } = await setUp(t, (response, attempt) => {
    const afterFirstLine = [() => response.socket!.end(), () => clock.advance(11_000), () => response.end()];
    response.write('working\n', afterFirstLine[attempt - 1]);
  });
  await send();
  t.strictSame(outcomes, ['failed', 'failed', 'delivered']);
  t.match(lines, [/before the response was complete/, /timed out/]);
});
