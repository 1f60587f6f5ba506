/** Starts a NATS cluster. Subscribers use its WebSocket port, and publishers use its TCP protocol. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { BINARY, frame } from '../clients/websocket.mjs';
import { goProgram } from '../lib/go-program.mjs';
import { freePort, startProgram, temporaryFolder } from '../lib/process.mjs';

const program = () => goProgram('nats-server', 'github.com/nats-io/nats-server/v2', 'v2.15.2');

export const natsVersion = () => {
  const path = program();
  return path && spawnSync(path, ['--version'], { encoding: 'utf8' }).stdout.trim();
};

/** `tls` holds the certificate and key for the WebSocket port. */
export async function startNats(count = 1, { tls = null } = {}) {
  const secure = tls ? `tls { cert_file: "${tls.cert}", key_file: "${tls.key}" }` : 'no_tls: true';
  const folder = temporaryFolder();
  const routes = [];
  const servers = [];
  const nodes = [];
  for (let i = 0; i < count; i++) {
    const [port, web, cluster] = await Promise.all([freePort(), freePort(), freePort()]);
    const file = join(folder, `${i}.conf`);
    writeFileSync(
      file,
      `server_name: n${i}
host: 127.0.0.1
port: ${port}
max_pending: 67108864
websocket { host: 127.0.0.1, port: ${web}, ${secure}, compression: false }
cluster { name: bench, host: 127.0.0.1, port: ${cluster}, routes: [${routes.join(', ')}] }
`,
    );
    servers.push(await startProgram(program(), ['-c', file], (output) => output.includes('Server is ready')));
    routes.push(`nats://127.0.0.1:${cluster}`);
    nodes.push({ port, web });
  }
  if (count > 1) await new Promise((resolve) => setTimeout(resolve, 1000));
  return {
    name: 'NATS',
    servers,
    address: (node = 0) => ({ port: nodes[node % count].web, tls: tls !== null }),
    subscribe: (client, channel) => subscribeAll(client, [channel]),
    subscribeAll,
    publisher: (node = 0) => openPublisher(nodes[node % count].port),
    /** Waits for subscriptions to propagate, which NATS does not acknowledge. */
    settle: () => new Promise((resolve) => setTimeout(resolve, 500)),
    stop: () => Promise.all(servers.map((server) => server.stop())),
  };
}

const CONNECT = 'CONNECT {"verbose":false,"pedantic":false,"headers":false}\r\n';

/** Subscription IDs start here so that they all have the same length. */
const FIRST_ID = 100_000;

/**
 * Subscribes and resolves on the PONG that follows. Then calls `client.onMessage` once per message, although NATS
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
    const subscribes = channels.map((channel, i) => `SUB ${channel} ${FIRST_ID + i}\r\n`).join('');
    client.write(frame(Buffer.from(`${CONNECT}${subscribes}PING\r\n`), BINARY));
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
