/** How long a killed or frozen node remains in the membership of the other nodes. */
import { lower, quick } from '../lib/measure.mjs';
import { using } from '../lib/workloads.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const ROUNDS = quick ? 1 : 3;
const POLL_MS = 10;
const TIMEOUT_MS = 60_000;

async function membersAt(api) {
  const answer = await fetch(`http://127.0.0.1:${api}/v1/nodes`);
  const { r } = await answer.json();
  return (r.nodes ?? r).map(({ nodeId }) => nodeId);
}

/** Returns the milliseconds until all of these nodes report `members` members. */
async function untilAll(apis, members) {
  const began = performance.now();
  const one = async (api) => {
    while ((await membersAt(api)).length !== members) {
      if (performance.now() - began > TIMEOUT_MS)
        throw new Error(`timed out waiting for the node with API port ${api} to report ${members} members`);
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  };
  await Promise.all(apis.map(one));
  return performance.now() - began;
}

/** Returns the slowest detection times for frozen and killed nodes. */
function measureDetection(nodes, profile) {
  return using(
    () => startLumesh(nodes, { 'cluster.profile': profile }),
    async ({ apis, servers }) => {
      await untilAll(apis, nodes);
      const silent = [];
      for (let round = 0; round < ROUNDS; round++) {
        const victim = 1 + (round % (nodes - 1));
        process.kill(servers[victim].pid, 'SIGSTOP');
        silent.push(
          await untilAll(
            apis.filter((_, i) => i !== victim),
            nodes - 1,
          ),
        );
        process.kill(servers[victim].pid, 'SIGCONT');
        const back = await untilAll(apis, nodes);
        console.log(
          `${profile}, ${nodes} nodes: removed ${silent.at(-1).toFixed()} ms after SIGSTOP, rejoined ${back.toFixed()} ms after SIGCONT`,
        );
      }
      const killed = [];
      for (let round = 0; round < ROUNDS; round++) {
        // Each kill removes one node permanently.
        const ended = servers.pop();
        apis.pop();
        const gone = untilAll(apis, apis.length);
        await ended.stop('SIGKILL');
        killed.push(await gone);
        console.log(`${profile}, ${apis.length + 1} nodes: removed ${killed.at(-1).toFixed()} ms after SIGKILL`);
      }
      return { silent: Math.max(...silent), killed: Math.max(...killed) };
    },
  );
}

async function run() {
  const local = await measureDetection(quick ? 3 : 5, 'local');
  const lan = await measureDetection(quick ? 3 : 10, 'lan');
  return { localKilled: local.killed, localFrozen: local.silent, lanKilled: lan.killed, lanFrozen: lan.silent };
}

export const failureDetection = {
  title: 'Failure detection',
  description: 'Time until every other node has removed a failed node. Each value is the slowest of three failures.',
  systems: [LUMESH],
  rounds: 1,
  metrics: {
    localKilled: lower('SIGKILL, 5 nodes, `local` profile, ms'),
    localFrozen: lower('SIGSTOP, 5 nodes, `local` profile, ms'),
    lanKilled: lower('SIGKILL, 10 nodes, `lan` profile, ms'),
    lanFrozen: lower('SIGSTOP, 10 nodes, `lan` profile, ms'),
  },
  run,
};
