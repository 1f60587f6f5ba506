/**
 * The demo's page, which subscribes to a channel and fails over between the nodes. The demo serves it, because a page
 * that is opened from a file sends `Origin: null`. Any site can send that too, so the nodes refuse it.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

interface PageOptions {
  readonly libraryUrl: string;
  /** The WebSocket URL of each node's Centrifugo listener. */
  readonly nodeUrls: readonly string[];
  readonly needsToken: boolean;
}

/** Serves the page on a free loopback port until the process exits, and resolves with its URL. */
export async function servePage(options: PageOptions): Promise<string> {
  const html = render(options);
  const server = createServer(({ url }, response) => {
    if (url === '/messages.html') response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(html);
    else response.writeHead(404).end();
  });
  // A browser's idle connection must not delay the demo's exit.
  server.on('connection', (socket) => socket.unref());
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/messages.html`;
}

function render({ libraryUrl, nodeUrls, needsToken }: PageOptions): string {
  return `<!doctype html>
<title>lumesh demo</title>
<h1>Messages of the channel user:1001</h1>
<script src="${libraryUrl}"></script>
<script>
  const options = ${needsToken ? "{ token: prompt('Token of user 1001')?.trim() ?? '' }" : '{}'};
  const show = (value) => document.body.append(typeof value === 'string' ? value : JSON.stringify(value), document.createElement('hr'));
  const showRefusal = ({ code, reason }) => code && show(reason);
  (function follow([url, ...others]) {
    const node = new Centrifuge(url, options);
    const next = () => { node.disconnect(); follow([...others, url]); };
    node.on('connecting', ({ code }) => code && next()).on('disconnected', showRefusal);
    node.on('error', ({ error }) => /token/.test(error.message) ? show(error.message) : next()).connect();
    node.newSubscription('user:1001').on('publication', ({ data }) => show(data)).on('unsubscribed', showRefusal).subscribe();
  })(${JSON.stringify(nodeUrls).replaceAll('<', '\\u003c')});
</script>
`;
}
