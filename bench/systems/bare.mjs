/** The single-process servers on uWebSockets.js and ws, which share one protocol (servers/bare.mjs). */
import { BINARY, frame, RawClient } from '../clients/websocket.mjs';
import { startScript } from '../lib/process.mjs';

export const startBare = async () =>
  plainSystem('bare uWebSockets.js', await startScript(new URL('../servers/bare.mjs', import.meta.url)));

export const startWs = async () => plainSystem('ws', await startScript(new URL('../servers/ws.mjs', import.meta.url)));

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
