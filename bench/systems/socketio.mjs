/** Starts `count` Socket.IO 4 servers with the Redis adapter, and implements a minimal client. */
import { existsSync, readFileSync } from 'node:fs';
import { frame, PONG_TEXT, RawClient } from '../clients/websocket.mjs';
import { startScript } from '../lib/process.mjs';
import { redisVersion, startRedis } from './redis.mjs';

const PACKAGE = new URL('../peers/node_modules/socket.io/package.json', import.meta.url);

export const socketioVersion = () =>
  redisVersion() && existsSync(PACKAGE)
    ? `socket.io ${JSON.parse(readFileSync(PACKAGE, 'utf8')).version}, redis ${redisVersion()}`
    : null;

export async function startSocketio(count = 1) {
  const redis = await startRedis(1);
  const script = new URL('../peers/socketio-server.mjs', import.meta.url);
  const nodes = [];
  for (let i = 0; i < count; i++) nodes.push(await startScript(script, [redis.address().port]));
  return {
    name: 'Socket.IO + Redis',
    servers: [...nodes.map(({ server }) => server), ...redis.servers],
    address: (node = 0) => ({ port: nodes[node % count].port, path: '/socket.io/?EIO=4&transport=websocket' }),
    subscribe: join,
    settle: () => new Promise((resolve) => setTimeout(resolve, 300)),
    publisher: async (node = 0) => {
      const client = await RawClient.open({
        port: nodes[node % count].port,
        path: '/socket.io/?EIO=4&transport=websocket',
      });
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
    stop: async () => {
      await Promise.all(nodes.map(({ server }) => server.stop()));
      await redis.stop();
    },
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
