// Restores one pod's volume in the chart's restore mode, and then only answers the readiness probe and the other pods.
// No pod fills an empty volume until every pod has offered to restore the same backup. A pod whose volume has a node's data
// makes no offer, so a restore cannot revert one disk of a cluster that still exists.
//
// Arguments: BACKUP DATA NAME PORT NAME=HOST:PORT..., where the list has all pods, including this one.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const MANIFEST = 'lumesh-backup.json';
const [source, data, name, port, ...peers] = process.argv.slice(2);
const addresses = new Map(peers.map((peer) => peer.split('=')));

// SIGUSR1 would open the debugger of Node.js.
process.on('SIGUSR1', () => undefined);

function fail(message) {
  console.error(`error: ${message}`);
  process.exit(1);
}

/** Runs a storage command, and resolves with whether it succeeded. */
async function storage(...args) {
  const [status] = await once(spawn('lumesh', ['storage', ...args], { stdio: 'inherit' }), 'exit');
  return status === 0;
}

/** Returns the directory of the backup, or of the newest one in a directory of backups. */
function findBackup() {
  const names = existsSync(source) ? readdirSync(source).sort() : [];
  const path = join(source, names.findLast((one) => /^\d{8}T\d{6}\.\d{3}Z$/.test(one)) ?? '');
  if (existsSync(join(path, MANIFEST))) return path;
  fail(`${path} has no ${MANIFEST}; check restore.name, and that the download writes to /backup`);
}

/** Resolves when all pods make the same offer. It has no time limit, because a download can take hours. */
async function awaitOffers(offer) {
  const offerAt = (address) =>
    fetch(`http://${address}/offer`, { signal: AbortSignal.timeout(5000) })
      .then((response) => response.text())
      .catch(() => 'no offer');
  for (let reported = ''; ; await sleep(1000)) {
    const offers = await Promise.all([...addresses].map(async ([pod, address]) => [pod, await offerAt(address)]));
    const missing = offers.filter(([, other]) => other !== offer).map(([pod, other]) => `${pod} (${other})`);
    if (missing.length === 0) return;
    const report = `Waiting until these pods can restore ${offer}: ${missing.join(', ')}`;
    if (report !== reported) console.log(report);
    reported = report;
  }
}

const backup = findBackup();
const { time, clusterId, nodes } = JSON.parse(readFileSync(join(backup, MANIFEST), 'utf8'));
const members = nodes.filter(({ member }) => member !== null).map(({ node }) => node);
if (!members.every((member) => addresses.has(member)))
  fail(
    `the backup has the nodes ${members.join(', ')}, but the pods are ${[...addresses.keys()].join(', ')}; set replicas and fullnameOverride to match the backup`,
  );

/** One of checking, occupied, offering and restored. */
let state = 'checking';
const offer = `the backup of ${time} from cluster ${clusterId}`;
createServer((request, response) => {
  if (request.url === '/readyz') response.writeHead(state === 'restored' ? 200 : 503).end();
  else response.end({ checking: 'checking its volume', occupied: 'its volume has data' }[state] ?? offer);
}).listen(Number(port));

const restore = () => storage('restore', backup, data, '--node', name);
const isEmpty = readdirSync(data).every((one) => one === 'lost+found' || one.startsWith('.'));
// In a directory that is not empty, the command only completes or confirms an earlier restore of this backup.
if (isEmpty || (await restore())) {
  state = 'offering';
  await awaitOffers(offer);
  // A pod that was added after the backup keeps its empty volume.
  if (isEmpty && members.includes(name) && !(await restore())) fail(`cannot restore ${offer}`);
  state = 'restored';
  console.log(`${name} is ready to start from ${offer}.`);
} else {
  state = 'occupied';
  if (!(await storage('verify', backup))) fail(`${offer} is damaged; choose another one, and keep the volumes`);
  console.log(
    `The backup is intact, but the volume of ${name} has data. To restore ${offer}, delete the volumes of all pods.`,
  );
}
