/** Starts a NATS cluster. Subscribers use its WebSocket port, and publishers use its TCP protocol. */
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { BINARY, frame } from '../clients/websocket.mjs';
import { sleep } from '../lib/fanout.mjs';
import { freePorts, startProgram, temporaryFolder } from '../lib/process.mjs';
import { NATS_SERVER, programVersion } from '../lib/programs.mjs';

export const natsVersion = () => programVersion('NATS', NATS_SERVER, '--version');

/** With `jetStream`, each node stores streams on disk and syncs every write. */
export async function startNats(count = 1, { jetStream = false } = {}) {
  const [ports, webs, clusters, monitors] = await freePorts(4, count);
  const routes = clusters.map((port) => `nats://127.0.0.1:${port}`).join(', ');
  const servers = [];
  for (let i = 0; i < count; i++) {
    const folder = temporaryFolder();
    const file = join(folder, 'nats.conf');
    writeFileSync(
      file,
      `server_name: n${i}
listen: 127.0.0.1:${ports[i]}
http: 127.0.0.1:${monitors[i]}
max_pending: 67108864
websocket { host: 127.0.0.1, port: ${webs[i]}, no_tls: true, compression: false }
${count > 1 ? `cluster { name: bench, host: 127.0.0.1, port: ${clusters[i]}, routes: [${routes}] }` : ''}
${jetStream ? `jetstream { store_dir: "${folder}", sync_interval: always }` : ''}
`,
    );
    servers.push(await startProgram(NATS_SERVER, ['-c', file], (output) => output.includes('Server is ready')));
  }
  for (const monitor of monitors) await awaitRoutes(monitor, (count - 1) * ROUTES_PER_PEER);
  return {
    name: 'NATS',
    servers,
    ports,
    address: (node = 0) => ({ port: webs[node % count] }),
    subscribe: (client, channel) => subscribeAll(client, [channel]),
    subscribeAll,
    publisher: (node = 0) => openPublisher(ports[node % count]),
    stop: () => Promise.all(servers.map((server) => server.stop())),
  };
}

/** By default, NATS opens a pool of three routes to each peer, and one for the system account. */
const ROUTES_PER_PEER = 4;

async function awaitRoutes(monitor, expected) {
  for (let tries = 0; tries < 400; tries++) {
    const { num_routes: routes } = await (await fetch(`http://127.0.0.1:${monitor}/routez`)).json();
    if (routes >= expected) return;
    await sleep(25);
  }
  throw new Error(`timed out waiting for NATS to open ${expected} routes; NATS 2.10 or later is required`);
}

const CONNECT = 'CONNECT {"verbose":false,"pedantic":false,"headers":false}\r\n';

/** Subscription IDs start here so that they all have the same length. */
const FIRST_ID = 100_000;

/**
 * Sends one frame per subscribe and resolves on the final PONG. Then calls `client.onMessage` once per message, although NATS
 * frames can split or combine messages. All channel names must have the same length.
 */
function subscribeAll(client, channels) {
  return new Promise((resolve) => {
    let rest = null;
    const prefix = `MSG ${channels[0]} ${FIRST_ID} `;
    const parse = (buffer, from, end) => {
      let at = from;
      while (at < end) {
        // The next item is PING, PONG, INFO or a message with a fixed-length prefix.
        if (buffer[at] !== 77) {
          const line = buffer.indexOf('\r\n', at);
          if (line < 0 || line >= end) break;
          if (buffer[at] === 80 && buffer[at + 1] === 73) client.write(frame(Buffer.from('PONG\r\n'), BINARY));
          if (buffer[at] === 80 && buffer[at + 1] === 79) resolve();
          at = line + 2;
          continue;
        }
        let digit = at + prefix.length;
        let length = 0;
        while (digit < end && buffer[digit] !== 13) length = length * 10 + buffer[digit++] - 48;
        const start = digit + 2;
        if (start + length + 2 > end) break;
        client.onMessage(client, buffer, start, start + length);
        at = start + length + 2;
      }
      return at;
    };
    client.onFrame = (_client, buffer, start, end) => {
      if (rest === null) {
        const at = parse(buffer, start, end);
        if (at < end) rest = Buffer.from(buffer.subarray(at, end));
        return;
      }
      const joined = Buffer.concat([rest, buffer.subarray(start, end)]);
      const at = parse(joined, 0, joined.length);
      rest = at < joined.length ? Buffer.from(joined.subarray(at)) : null;
    };
    for (const [i, channel] of channels.entries()) {
      const [before, after] = [i === 0 ? CONNECT : '', i === channels.length - 1 ? 'PING\r\n' : ''];
      client.write(frame(Buffer.from(`${before}SUB ${channel} ${FIRST_ID + i}\r\n${after}`), BINARY));
    }
  });
}

function openPublisher(port) {
  return new Promise((resolve) => {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true });
    let batch = [];
    socket.on('data', (bytes) => {
      if (bytes.includes('PING\r\n')) socket.write('PONG\r\n');
      if (bytes.includes('PONG\r\n'))
        resolve({
          publish: (channel, payload) => batch.push(`PUB ${channel} ${payload.length}\r\n${payload.latin1Slice()}\r\n`),
          flush() {
            socket.write(batch.join(''), 'latin1');
            batch = [];
          },
          close: () => socket.destroy(),
        });
    });
    socket.write(`${CONNECT}PING\r\n`);
  });
}
