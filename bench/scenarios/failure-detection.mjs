/** How long a killed or frozen node remains in the membership of the other nodes. */
import { sleep } from '../lib/fanout.mjs';
import { lower, quick } from '../lib/measure.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const NODES = 5;
const POLL_MS = 10;

async function countMembers(api) {
  const { r } = await (await fetch(`http://127.0.0.1:${api}/v1/nodes`)).json();
  return (r.nodes ?? r).length;
}

/** Returns the milliseconds until each of these nodes lists as many members as there are nodes. */
async function untilAgreed(apis) {
  const began = performance.now();
  const poll = async (api) => {
    while ((await countMembers(api)) !== apis.length) await sleep(POLL_MS);
  };
  await Promise.all(apis.map(poll));
  return performance.now() - began;
}

async function detect({ apis, servers }) {
  await untilAgreed(apis);
  process.kill(servers[NODES - 1].pid, 'SIGKILL');
  const killed = await untilAgreed(apis.slice(0, -1));
  process.kill(servers[NODES - 2].pid, 'SIGSTOP');
  const frozen = await untilAgreed(apis.slice(0, -2));
  await servers[NODES - 2].stop('SIGKILL');
  return { killed, frozen };
}

export const failureDetection = {
  title: 'Failure detection',
  description:
    'In a cluster of five nodes with the `lan` profile, one node is killed and then another is frozen. Each value is the time until all other nodes have removed it.',
  systems: [LUMESH],
  metrics: { killed: lower('After SIGKILL, ms'), frozen: lower('After SIGSTOP, ms') },
  run: () => using(() => startLumesh(NODES, { 'cluster.profile': quick ? 'local' : 'lan' }), detect),
};
