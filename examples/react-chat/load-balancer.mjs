/** Stands in for the reverse proxy of a real deployment (docs/proxies.md), so that the example needs no other program. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { pipeline } from 'node:stream';

/** Forwards each WebSocket request of `server` to the first port that accepts a connection. */
export function forwardUpgrades(server, ports) {
  server.on('upgrade', async (request, browser) => {
    browser.on('error', () => browser.destroy());
    for (const port of ports) {
      const node = connect(port, '127.0.0.1');
      const isConnected = await once(node, 'connect').catch(() => false);
      if (!isConnected) continue;
      const headers = Object.entries(request.headers).map(([name, value]) => `${name}: ${value}\r\n`);
      node.write(`GET ${request.url} HTTP/1.1\r\n${headers.join('')}\r\n`);
      return pipeline(browser, node, browser, () => node.destroy());
    }
    browser.destroy();
  });
}
