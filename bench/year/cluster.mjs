/** Three nodes with disks and a gateway, which use TLS between them and share a shifted clock. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Lumesh } from 'lumesh-client';
import { IMAGE_ENV, IMAGE_FLAG } from '../lib/node-options.mjs';
import { accepts, freePorts, startProgram, temporaryFolder } from '../lib/process.mjs';
import { waitFor } from '../lib/wait.mjs';
import { ready } from '../systems/lumesh.mjs';
import { selectedMain } from '../systems/release.mjs';

export const DAY_SECONDS = 86_400;
export const DISK_NODES = [0, 1, 2];
/** The node with a disk that never restarts. A restart would hide the costs that grow with uptime. */
export const STEADY_NODE = 0;
export const GATEWAY = 3;
const NODES = [...DISK_NODES, GATEWAY];
/** The time that the nodes get to receive the command for a jump. */
const JUMP_NOTICE_MS = 200;
const OPENSSL_CONFIG = fileURLToPath(new URL('../../templates/openssl.cnf', import.meta.url));
const PRELOAD = ['--expose-gc', '--import', new URL('shifted-clock.mjs', import.meta.url).href];

export class YearCluster {
  day = 0;
  servers = [];
  #folder = temporaryFolder();
  #ports;

  /** `settings` apply to all nodes. The first certificate expires on the day `certificateDay`. */
  async start(settings, certificateDay) {
    const [peers, apis, clients] = await freePorts(3, NODES.length);
    this.#ports = { apis, clients };
    const newKey = '-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes';
    this.#openssl(
      `req -x509 ${newKey} -subj /CN=ca -days 7300 -extensions authority -keyout ca.key -out ca.crt -config`,
    );
    this.#openssl(`req ${newKey} -subj /CN=node -keyout node.key -out node.csr -config`);
    this.#issueCertificate(certificateDay);
    const seeds = DISK_NODES.map((node) => `127.0.0.1:${peers[node]}`);
    const tls = { cert: this.#path('node.crt'), key: this.#path('node.key'), ca: this.#path('ca.crt') };
    for (const node of NODES) {
      const config = {
        ...settings,
        ...(node === GATEWAY
          ? { node: { id: 'gateway', role: 'gateway' } }
          : { node: { id: `node-${node + 1}` }, storage: { directory: this.#path(`data-${node}`) } }),
        cluster: { port: peers[node], seeds, tls },
        api: { port: apis[node], grpcPort: 0, redisPort: 0 },
        servers: [{ port: clients[node], bind: '127.0.0.1', centrifuge: true }],
        drainSeconds: 0,
        logging: { level: 'warn' },
      };
      writeFileSync(this.#path(`${node}.yaml`), JSON.stringify(config));
    }
    this.api = new Lumesh({ url: `http://127.0.0.1:${apis[GATEWAY]}` });
    this.clientUrl = `ws://127.0.0.1:${clients[GATEWAY]}/connection/websocket`;
    await Promise.all(NODES.map((node) => this.#startNode(node)));
    await this.settled();
  }

  #path(name) {
    return join(this.#folder, name);
  }

  /** The command must end with the option that takes the configuration file. */
  #openssl(command) {
    execFileSync('openssl', [...command.split(' '), OPENSSL_CONFIG], { cwd: this.#folder, stdio: 'pipe' });
  }

  #issueCertificate(lastDay) {
    const issuer = '-CA ca.crt -CAkey ca.key -CAcreateserial';
    this.#openssl(`x509 -req -in node.csr ${issuer} -days ${lastDay} -out new.crt -extensions node -extfile`);
    renameSync(this.#path('new.crt'), this.#path('node.crt'));
  }

  /** Resolves when all nodes have loaded the new certificate. */
  async renewCertificate(lastDay) {
    this.#issueCertificate(lastDay);
    const isRenewed = (seconds) => seconds > (lastDay - this.day - 1) * DAY_SECONDS;
    await waitFor('the new certificate', async () =>
      (await this.metric('certificate_ends_seconds{[^}]*node.crt')).every(isRenewed),
    );
  }

  /** Resolves with each node's sum of the series that match a regular expression. */
  metric(pattern) {
    const read = async (port) => {
      const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
      const series = [...text.matchAll(new RegExp(`^lumesh_${pattern}.* (\\S+)$`, 'gm'))];
      return series.reduce((sum, [, value]) => sum + Number(value), 0);
    };
    return Promise.all(this.#ports.apis.map(read));
  }

  get #shiftMs() {
    return this.day * DAY_SECONDS * 1000;
  }

  async #startNode(node) {
    const env = { ...process.env, ...IMAGE_ENV, YEAR_SOCKET: this.#path(`${node}.sock`), YEAR_SHIFT_MS: this.#shiftMs };
    const args = [IMAGE_FLAG, ...PRELOAD, selectedMain(), 'start', '--config', this.#path(`${node}.yaml`)];
    this.servers[node] = await startProgram(process.execPath, args, null, { env });
    await ready(this.#ports.apis[node], NODES.length);
    await accepts(this.#ports.clients[node]);
  }

  /** Resolves with the storage status of each node with a disk. */
  settled() {
    return waitFor('the storage to settle', async () => {
      const stores = (await this.api.call('storage.status', {})).nodes.flatMap(({ storage }) => storage ?? []);
      const settled = stores.filter(
        ({ state, members }) => state === 'settled' && members.length === DISK_NODES.length,
      );
      return settled.length === DISK_NODES.length && settled;
    });
  }

  /** Returns the size of the steady node's files other than LevelDB's tables and write-ahead logs, which hold the records. */
  otherFileBytes() {
    const directory = this.#path(`data-${STEADY_NODE}`);
    const names = readdirSync(directory, { recursive: true }).filter((name) => !/\d\.(ldb|log)$/.test(name));
    const sizes = names.map((name) => statSync(join(directory, name), { throwIfNoEntry: false }));
    return sizes.reduce((sum, stats) => sum + (stats?.isFile() ? stats.size : 0), 0);
  }

  /** Restarts the other nodes with disks, and calls `between` after each stop and each start. */
  async rollingRestart(between) {
    for (const node of DISK_NODES.filter((one) => one !== STEADY_NODE)) {
      await this.servers[node].stop('SIGTERM', 60_000);
      await between();
      await this.#startNode(node);
      await this.settled();
      await between();
    }
  }

  async advance(days) {
    this.day += days;
    const at = Date.now() + JUMP_NOTICE_MS;
    await this.#command('/jump', { at, toMs: this.#shiftMs });
    await sleep(Math.max(0, at + 1 - Date.now()));
  }

  /** Resolves with each node's `process.memoryUsage()` after a garbage collection. */
  memory() {
    return this.#command('/memory', {});
  }

  #command(path, body) {
    const send = async (node) => {
      const sent = request({ socketPath: this.#path(`${node}.sock`), path, method: 'POST', agent: false });
      const [response] = await once(sent.end(JSON.stringify(body)), 'response');
      return json(response);
    };
    return Promise.all(NODES.map(send));
  }
}
