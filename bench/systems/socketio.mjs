/** Starts one Socket.IO 4 server, and implements a minimal client. */
import { frame, PONG_TEXT, RawClient } from '../clients/websocket.mjs';
import { startScript } from '../lib/process.mjs';

export async function startSocketio() {
  const { server, port } = await startScript(new URL('../servers/socketio.mjs', import.meta.url));
  const address = { port, path: '/socket.io/?EIO=4&transport=websocket' };
  return {
    name: 'Socket.IO',
    servers: [server],
    address: () => address,
    subscribe: join,
    publisher: async () => {
      const client = await RawClient.open(address);
      await connected(client);
      let batch = [];
      return {
        publish: (channel, payload) =>
          batch.push(frame(Buffer.from(`42["p","${channel}","${payload.latin1Slice()}"]`))),
        flush() {
          client.write(Buffer.concat(batch));
          batch = [];
        },
        close: () => client.close(),
      };
    },
    stop: () => server.stop(),
  };
}

/** Performs the handshake: receives "0{…}", sends "40" and receives "40{…}". */
function connected(client) {
  return new Promise((resolve) => {
    client.listen((_client, buffer, start) => {
      if (buffer[start] === 48) client.send('40');
      else resolve();
    });
  });
}

async function join(client, channel) {
  await connected(client);
  await new Promise((resolve) => {
    client.onMessage = resolve;
    client.send(`42["s","${channel}"]`);
  });
  // Extract the quoted payload from 42["m","…"].
  client.onFrame = (_client, buffer, start, end) => {
    if (buffer[start] === 50) client.write(PONG_TEXT);
    else client.onMessage(client, buffer, start + 8, end - 2);
  };
}
