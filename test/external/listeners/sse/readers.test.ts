/** Real SSE readers against a real node. Each one is disconnected before its first message and must still receive that message. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, get, type ServerResponse } from 'node:http';
import { createRequire } from 'node:module';
import { type AddressInfo, connect } from 'node:net';
import { createInterface } from 'node:readline';
import { buildSync } from 'esbuild';
import { EventSource } from 'eventsource';
import t, { type Test } from 'tap';
import { COMMENT } from '../../../../src/listeners/sse/encoding.js';
import { embeddedNode } from '../../../library/embedded.js';
import { turn } from '../../../listeners/harness.js';
import { Arrivals } from '../../../support/arrivals.js';
import { missing } from '../../../support/missing.js';
import { browserPath, startBrowser } from '../../console/browser.js';
import { codeBlock } from '../../net/manual.js';

const node = await embeddedNode(t, {
  history: [{ channels: ['room.*'], size: 10 }],
  servers: [{ port: 0, bind: '127.0.0.1', protocol: 'websocket' }],
});

/** Starts a reader, which reports "ready" for that event and the data of every unnamed event. */
type StartReader = (url: string, report: (event: string) => void) => unknown;

/**
 * Connects a reader through a proxy that adds a keep-alive after each event. The proxy breaks the first stream after `ready`, and
 * answers the next `outages` requests with `status` and an empty stream.
 */
async function checkResume(t: Test, start: StartReader, outages = 0, status = 502): Promise<void> {
  const streams = new Arrivals<ServerResponse>();
  let published: Promise<unknown> = Promise.resolve();
  let failures = 0;
  const proxy = createServer(async ({ url = '', headers }, response) => {
    if (!url.startsWith('/sse')) return void response.writeHead(200, { 'content-type': 'text/html' }).end();
    if (streams.all.length > 0 && failures++ < outages)
      return void response.writeHead(status, { 'content-type': 'text/event-stream' }).end('retry: 1\n');
    await published;
    const request = get(`http://${node.addresses.clients[0]}${url}`, { headers }, (upstream) => {
      streams.push(response.writeHead(upstream.statusCode ?? 502, upstream.headers));
      upstream.on('data', (chunk) => response.write(String(chunk).replaceAll('\n\n', `\n\n${COMMENT}`)));
    });
    response.on('close', () => request.on('error', () => {}).destroy());
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  t.teardown(() => proxy.close().closeAllConnections());
  const events = new Arrivals<string>();
  await start(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}/sse?channel=room.1`, (e) => events.push(e));
  await events.first(1);
  (await streams.next()).destroy();
  published = node.publish('room.1', 'missed');
  await streams.next();
  await node.publish('room.1', 'live');
  t.strictSame(await events.first(4), ['ready', 'missed', 'ready', 'live']);
}

t.test('SSE: eventsource resumes before its first message', (t) =>
  checkResume(t, (url, report) => {
    const source = new EventSource(url);
    t.teardown(() => source.close());
    source.addEventListener('ready', () => report('ready'));
    source.onmessage = ({ data }) => report(data);
  }),
);

t.test('SSE: a long URL with a long Last-Event-ID is accepted when it arrives in pieces', async (t) => {
  const [host, port] = node.addresses.clients[0].split(':');
  const socket = connect({ host, port: Number(port), noDelay: true });
  t.teardown(() => socket.destroy());
  const answered = once(socket, 'data');
  await once(socket, 'connect');
  const filler = 'x'.repeat(16_000);
  const head = `GET /sse?channel=a&padding=${filler} HTTP/1.1\r\nHost: ${host}\r\nLast-Event-ID: ${filler}\r\n\r\n`;
  for (let at = 0; at < head.length; at += 4000) {
    socket.write(head.slice(at, at + 4000));
    await turn();
  }
  t.match(String((await answered)[0]), /^HTTP\/1.1 200/);
});

const HTTPX_READER = `
import sys, httpx, httpx_sse
headers = {}
while True:
    try:
        with httpx.Client(timeout=None, trust_env=False) as client:
            with httpx_sse.connect_sse(client, "GET", sys.argv[1], headers=dict(headers)) as source:
                for event in source.iter_sse():
                    headers["Last-Event-ID"] = event.id
                    print(event.data if event.event == "message" else event.event, flush=True)
    except (httpx.ReadError, httpx.RemoteProtocolError):
        pass`;

t.test('SSE: httpx-sse resumes before its first message', { skip: missing('python3', '-c', 'import httpx_sse') }, (t) =>
  checkResume(t, (url, report) => {
    const reader = spawn('python3', ['-c', HTTPX_READER, url], { stdio: ['ignore', 'pipe', 'inherit'] });
    t.teardown(() => reader.kill());
    createInterface(reader.stdout).on('line', report);
  }),
);

t.test('SSE in Chromium', { skip: browserPath === null && 'Chromium is not installed' }, async (t) => {
  const browser = await startBrowser();
  t.teardown(() => browser.close());
  const inPage =
    (t: Test, script: (url: string) => string): StartReader =>
    async (url, report) => {
      const page = await browser.newPage();
      t.teardown(() => page.close());
      await page.exposeFunction('show', report);
      await page.goto(new URL(url).origin);
      await page.addScriptTag({ content: script(url) });
    };

  const docs = readFileSync(new URL('../../../../docs/sse.md', import.meta.url), 'utf8');
  const snippet = (url: string): string => `
    window.EventSource = class extends EventSource {
      constructor(url) { super(url); this.addEventListener('ready', () => show('ready')); }
    };
    ${codeBlock('sse.md', 'js', 'function follow')}
    ${codeBlock('sse.md', 'js', 'sse?channel=room.1').replace('https://chat.example.com', new URL(url).origin)}`;
  await t.test('the documented snippet resumes before its first message', (t) => checkResume(t, inPage(t, snippet)));
  await t.test('the documented snippet resumes after a 502', (t) => checkResume(t, inPage(t, snippet), 1));

  const entryPoints = [createRequire(import.meta.url).resolve('@microsoft/fetch-event-source')];
  const [library] = buildSync({ entryPoints, bundle: true, write: false, globalName: 'library' }).outputFiles;
  const fetching = (url: string): string => `${library.text}
    const { fetchEventSource } = library;
    const url = '${url}';
    const handle = (event, data) => show(event || data);
    ${/```js\n(fetchEventSource.*?)```/s.exec(docs)![1]}`;
  await t.test('fetch-event-source retries a refusal', (t) => checkResume(t, inPage(t, fetching), 1, 200));
  await t.test('fetch-event-source resumes before its first message', (t) => checkResume(t, inPage(t, fetching)));
});
