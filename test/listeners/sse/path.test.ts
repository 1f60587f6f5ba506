import t from 'tap';
import { shipped } from '../../adapters/centrifuge/servers.js';
import { luaFolder, startNode } from '../../node/cluster.js';

t.test("SSE: is served both at /sse and below the listener's path, with the same rules", async (t) => {
  const options = [{ name: 'path', value: '/live' }];
  const node = await startNode('one', {
    clients: { subscribe: ['news'] },
    servers: [
      { port: 0, bind: '127.0.0.1', entry: `${luaFolder}entry.websocket.lua`, options },
      shipped({ path: '/live/' }),
    ],
  });
  t.teardown(() => node.close());
  for (const address of node.addresses.clients) {
    const status = async (path: string, method = 'GET'): Promise<number> => {
      const response = await fetch(`http://${address}${path}`, { method });
      await response.body?.cancel();
      return response.status;
    };
    for (const path of ['/sse', '/live/sse']) {
      t.equal(await status(`${path}?channel=news`), 200, path);
      t.equal(await status(`${path}?channel=private`), 403, path);
      t.equal(await status(path, 'OPTIONS'), 204, path);
    }
    t.equal(await status('/other/sse?channel=news'), 404);
  }
});
