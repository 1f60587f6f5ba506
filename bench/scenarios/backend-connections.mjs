/** The wait at a busy node for a backend that opens a connection for each request, as PHP does. */
import { writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { finish, httpLoad, subscribers } from '../lib/api-load.mjs';
import { sleep } from '../lib/fanout.mjs';
import { lower, median, quick, WARM_UP_MS } from '../lib/measure.mjs';
import { accepts, freePort, startProgram, temporaryFolder } from '../lib/process.mjs';
import { NGINX, programVersion } from '../lib/programs.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';

const BUSY_CONNECTIONS = 128;
const BURST = 100;
const LATER_BURSTS = quick ? 1 : 3;
const PATH = '/v2/publish';
const CHANNEL = 'user:1001';
const BODY = JSON.stringify({ channel: CHANNEL, data: 'x'.repeat(64) });

const nginxConfig = (port, api, keepalive) => `
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`).join(' ')}
  upstream lumesh_api { server 127.0.0.1:${api} max_fails=0; keepalive ${keepalive}; }
  server {
    listen 127.0.0.1:${port};
    location / {
      proxy_pass http://lumesh_api;
      proxy_http_version 1.1;
      proxy_set_header Connection '';
      proxy_set_header Host localhost;
    }
  }
}`;

const behindNginx = (keepalive) => ({
  name: `lumesh, nginx with keepalive ${keepalive}`,
  version: () => programVersion('nginx', NGINX, '-v'),
  async start() {
    const [system, proxyPort, folder] = [await LUMESH.start(), await freePort(), temporaryFolder()];
    writeFileSync(join(folder, 'nginx.conf'), nginxConfig(proxyPort, system.apis[0], keepalive));
    const nginx = await startProgram(NGINX, ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'], null);
    await accepts(proxyPort);
    return { ...system, proxyPort, stop: () => nginx.stop().then(system.stop) };
  },
});

async function publishOnNewConnection(port) {
  const options = { host: '127.0.0.1', port, path: PATH, method: 'POST', agent: false };
  const response = await new Promise((resolve, reject) => request(options, resolve).on('error', reject).end(BODY));
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`a publish failed with status ${response.statusCode}: ${body}`);
}

/** Resolves with the milliseconds until all requests of a burst have their responses. */
async function burst(port) {
  const began = performance.now();
  await Promise.all(Array.from({ length: BURST }, () => publishOnNewConnection(port)));
  return performance.now() - began;
}

async function measure(system) {
  const audience = await subscribers(system, CHANNEL, 10);
  const load = httpLoad(system.apis[0], BODY, '"duplicate":false}', BUSY_CONNECTIONS, PATH);
  await sleep(2 * WARM_UP_MS);
  const times = [];
  while (times.length <= LATER_BURSTS) times.push(await burst(system.proxyPort ?? system.apis[0]));
  await audience.close((await finish(load)) + times.length * BURST);
  return { first: times[0], later: median(times.slice(1)) };
}

export const backendConnections = {
  title: 'New API connections to a busy node',
  description:
    '128 keep-alive connections saturate one node with publishes. A backend then sends bursts of 100 publishes, each on a new connection, directly or through nginx. Before the first burst, nginx has no connections to the node.',
  systems: [LUMESH, behindNginx(32), behindNginx(256)],
  metrics: { first: lower('Duration of the first burst, ms'), later: lower('Duration of a later burst, ms') },
  run: (start) => using(start, measure),
};
