/** The pages of the manual that read server-sent events, and a web server for them. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { codeBlock } from '../../net/manual.js';
import { FOLLOW_JS, LIBRARIES, withLocalLibraries } from './libraries.js';

export const HISTORY = [
  { channels: ['orders'], map: {} },
  { channels: ['*'], size: 100 },
];

const SERVER = /http:\/\/127\.0\.0\.1:6790|https:\/\/chat\.example\.com/g;
const item = (text: string): string => `<li>${text}</li>`;
const fromGuide = (library: string): string => codeBlock('guides/html.md', 'html', library);

/** `data` returns the message that adds an item to the page's list. */
function page(name: string, source: string, channel = 'news', data = item) {
  return { name, channel, data, html: (origin: string) => withLocalLibraries(source).replace(SERVER, origin) };
}

const SAMPLE = `<!doctype html><script src="follow.js"></script><ul id="news"></ul><script>
  const show = (data) => news.insertAdjacentHTML('beforeend', data);
  ${codeBlock('sse.md', 'js', 'sse?channel=room.1')}</script>`;
const turboItem = (text: string): string =>
  `<turbo-stream action=append target=news><template>${item(text)}</template></turbo-stream>`;

export const PAGES = [
  page('the SSE sample', SAMPLE, 'room.1'),
  page('htmx 2', fromGuide('htmx.org@2')),
  page('htmx 4', fromGuide('htmx.org@4')),
  page('Turbo', fromGuide('@hotwired'), 'turbo', turboItem),
  page('Datastar', fromGuide('datastar.js')),
];

const NEWS = 'http://127.0.0.1:6790/sse?channel=news&since=-20';
const HX_SSE = `<!doctype html><meta name="htmx-config" content='{"mode":"cors"}'>
  <script src="/libraries/node_modules/htmx-4/dist/htmx.min.js"></script>
  <script src="/libraries/node_modules/htmx-4/dist/ext/hx-sse.min.js"></script>
  <ul id="news" hx-sse:connect="${NEWS}" hx-swap="beforeend"></ul>`;
const DATASTAR_GET = `<!doctype html>${/^.*datastar\.js.*$/m.exec(fromGuide('datastar.js'))}
  <ul id="news" data-init="@get('${NEWS}&event=datastar-patch-elements', {retry: 'always', retryMaxCount: Infinity})"></ul>`;

/** These pages use their library's own SSE client instead of `follow`. */
export const LIBRARY_PAGES = [
  page("htmx 4's hx-sse", HX_SSE),
  page("Datastar's @get", DATASTAR_GET, 'news', (text) => `selector #news\nmode append\nelements ${item(text)}`),
];

/** Serves the scripts, `/download`, and the result of `respond` for every other URL. Returns the origin. */
export async function servePages(t, respond: (url: URL) => string): Promise<string> {
  const server = createServer((request, response) => {
    const url = new URL(request.url!, 'http://localhost');
    // Like a download, this response ends a navigation and leaves the page in place. It writes no file.
    if (url.pathname === '/download') return void response.writeHead(204).end();
    const [, library] = url.pathname.split('/libraries/');
    const script = library ? readFileSync(join(LIBRARIES, library)) : url.pathname === '/follow.js' && FOLLOW_JS;
    response.setHeader('content-type', script ? 'text/javascript' : 'text/html').end(script || respond(url));
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return `http://127.0.0.1:${server.address().port}`;
}
