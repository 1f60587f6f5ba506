/** Tests that `on_close` callbacks can finish asynchronous work during shutdown. */
import { createServer, type ServerResponse } from 'node:http';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { Arrivals } from '../../support/arrivals.js';
import { Client, quietLog, startMesh, startNode } from '../cluster.js';

/** Starts a backend whose responses the test controls. */
async function backEnd(t: Test) {
  const pendingResponses = new Arrivals<ServerResponse>();
  const server = createServer((_, response) => pendingResponses.push(response));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const { port } = server.address() as { port: number };
  const folder = t.testdir({
    'entry.lua': `function on_message(msg) mix.websocket():subscribe(msg.data) mix.websocket():send("here") end
     function on_close(id)
       mix.http.request("GET", "http://127.0.0.1:${port}/gone")
       mix.mesh.publish("room", id .. " has left")
     end`,
  });
  return { pendingResponses, servers: [{ port: 0, bind: '127.0.0.1', entry: join(folder, 'entry.lua') }] };
}

t.test('Shutdown: waits for an on_close that calls a backend, and delivers its publish', async (t) => {
  const { pendingResponses, servers } = await backEnd(t);
  const [one, two] = await startMesh(2, { servers });
  t.teardown(() => one.close());
  const stays = await Client.open(one.addresses.clients[0]);
  stays.send('room');
  await stays.text();
  const goes = await Client.open(two.addresses.clients[0]);
  goes.send('room');
  await goes.text();
  const closed = two.close();
  const response = await pendingResponses.next();
  t.match(await goes.closed, { code: 1012 });
  response.end('yes');
  t.match(await stays.text(), / has left$/);
  await closed;
  // The other client's on_close also calls the backend. Respond, or its node would keep waiting.
  const left = one.close();
  (await pendingResponses.next()).end();
  await left;
});

t.test('Shutdown: abandons an on_close after the grace period and logs a warning', async (t) => {
  const { servers } = await backEnd(t);
  const lines: { level: string; message: string; fields?: unknown }[] = [];
  const one = await startNode('node-1', { servers, lua: { shutdownGraceSeconds: 0.05 } }, quietLog(lines));
  await Client.open(one.addresses.clients[0]);
  // The backend never responds. On a busy machine, the grace period can end before the request reaches it.
  await one.close();
  t.match(
    lines.filter(({ message }) => message.startsWith('the shutdown abandoned Lua callbacks')),
    [{ level: 'warn', fields: { clients: 1 } }],
  );
});
