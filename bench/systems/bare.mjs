/** The minimal servers on uWebSockets.js and ws, which share one client protocol (servers/bare.mjs), and the bare cluster. */
import { BINARY, frame, RawClient } from '../clients/websocket.mjs';
import { startScript } from '../lib/process.mjs';
import { openPublisher as openApiPublisher, subscribeAll } from './lumesh.mjs';

export const startBare = async () =>
  plainSystem('bare uWebSockets.js', await startScript(new URL('../servers/bare.mjs', import.meta.url)));

export const startWs = async () => plainSystem('ws', await startScript(new URL('../servers/ws.mjs', import.meta.url)));

/** Starts `count` nodes, of which the first connects to all the others. They use the same clients as lumesh. */
export async function startBareCluster(count) {
  const script = new URL('../servers/bare-cluster.mjs', import.meta.url);
  const receivers = await Promise.all(Array.from({ length: count - 1 }, () => startScript(script)));
  const peerPorts = receivers.map(({ peerPort }) => peerPort);
  const nodes = [await startScript(script, peerPorts), ...receivers];
  const servers = nodes.map(({ server }) => server);
  return {
    name: 'Bare cluster',
    servers,
    apis: [nodes[0].apiPort],
    address: (node = 0) => ({ port: nodes[node].port }),
    subscribe: (client, channel) => subscribeAll(client, [channel]),
    subscribeAll,
    publisher: () => openApiPublisher(nodes[0].port),
    stop: () => Promise.all(servers.map((server) => server.stop())),
  };
}

function plainSystem(name, { server, port }) {
  return {
    name,
    servers: [server],
    address: () => ({ port }),
    subscribe: (client, channel) =>
      new Promise((resolve) => {
        client.onMessage = resolve;
        client.send(`s ${channel}`);
      }),
    publisher: () => openPublisher(port),
    stop: () => server.stop(),
  };
}

/** Opens a publisher, which receives no responses. */
async function openPublisher(port) {
  const client = await RawClient.open({ port });
  let batch = [];
  return {
    publish(channel, payload) {
      batch.push(frame(Buffer.concat([Buffer.from([channel.length]), Buffer.from(channel), payload]), BINARY));
    },
    flush() {
      client.write(Buffer.concat(batch));
      batch = [];
    },
    close: () => client.close(),
  };
}
