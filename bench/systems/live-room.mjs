/**
 * Starts one node whose clients may publish, and whose channels keep their last 50 messages. Centrifugo's pings are delayed,
 * because it can put one into a frame of comments, which most viewers do not decode.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { centrifugeAddress } from '../clients/centrifuge.mjs';
import { accepts, freePort, startProgram, temporaryFolder } from '../lib/process.mjs';
import { CENTRIFUGO_SERVER } from '../lib/programs.mjs';
import { startLumesh } from './lumesh.mjs';

const [cert, key] = ['pem', 'key'].map((extension) =>
  fileURLToPath(new URL(`../../test/listeners/certificates/one.${extension}`, import.meta.url)),
);
const OFFER = { 'Sec-WebSocket-Extensions': 'permessage-deflate; client_max_window_bits' };

const addressOf = (port, tls) => ({ ...centrifugeAddress(port), tls, headers: OFFER });

export async function startLumeshRoom({ tls = false, compression = false }) {
  const settings = {
    'clients.subscribe': '["*"]',
    history: JSON.stringify([{ channels: ['*'], size: 50, ttlSeconds: 600 }]),
  };
  const options = [{ name: 'client_publish', value: true }];
  const server = { protocol: 'centrifuge', compression, options, ...(tls && { tls: { cert, key } }) };
  const system = await startLumesh(1, settings, server);
  return { ...system, address: addressOf(system.address().port, tls) };
}

export async function startCentrifugoRoom({ tls = false, compression = false }) {
  const [folder, port] = [temporaryFolder(), await freePort()];
  const config = {
    http_server: { address: '127.0.0.1', port, tls: { enabled: tls, cert_pem: cert, key_pem: key } },
    // With the default write timeout of one second, an overloaded server can disconnect viewers that keep up.
    websocket: { use_write_buffer_pool: true, compression, compression_min_size: 256, write_timeout: '60s' },
    client: { insecure: true, queue_max_size: 64 << 20, ping_interval: '600s' },
    channel: { without_namespace: { history_size: 50, history_ttl: '600s', force_recovery: true } },
    usage_stats: { disabled: true },
    log: { level: 'warn' },
  };
  writeFileSync(join(folder, 'config.json'), JSON.stringify(config));
  const env = { ...process.env, GOMAXPROCS: '1' };
  const server = await startProgram(CENTRIFUGO_SERVER, ['-c', 'config.json'], null, { cwd: folder, env });
  await accepts(port);
  return { name: 'Centrifugo', servers: [server], address: addressOf(port, tls), stop: () => server.stop() };
}
