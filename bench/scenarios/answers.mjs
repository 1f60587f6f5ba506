/** AI answers: many streams grow by one token at a time, and each has a live reader. */

import { sleep, until } from '../lib/fanout.mjs';
import { higher, lower, percentile, quick } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { using } from '../lib/workloads.mjs';
import { startJetStreamAnswers, startLumeshAnswers, startRequestPerToken } from '../systems/answers.mjs';
import { LUMESH, NATS } from '../systems/index.mjs';

const ANSWERS = quick ? 10 : 100;
const TOKENS = 500;
const TOKEN_MS = 20;
const WARM_UP_MS = quick ? 300 : 10_000;
const MEASURE_MS = quick ? 500 : 6000;
const WORDS = ['Your', ' order', ' has', ' shipped', ',', ' and', ' should', ' arrive', ' tomorrow', '.'];
/** This release has no writer that gathers tokens. */
const PER_TOKEN_RELEASE = 'lumesh 0.17.0';

/** Writes one answer at the pace of a model, and checks that its reader receives each token once and in order. */
async function answer(system, name, node, length, load) {
  const appendedAt = [];
  let received = 0;
  const writer = await system.open(name, node, ({ n }) => {
    if (n !== received++) throw new Error(`${name}: expected token ${received - 1}, received ${n}`);
    load.latencies.push(performance.now() - appendedAt[n]);
    load.unread--;
  });
  const began = performance.now();
  for (let n = 0; n < length && load.isRunning; n++) {
    const waitMs = began + n * TOKEN_MS - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    appendedAt.push(performance.now());
    load.unread++;
    await writer.append({ text: WORDS[n % WORDS.length], n });
  }
  await writer.close();
}

async function writeAnswers(system) {
  const load = { isRunning: true, unread: 0, latencies: [] };
  const users = Array.from({ length: ANSWERS }, async (_, user) => {
    // The first answers are shorter, so that the later ones start at even intervals.
    for (let i = 0; load.isRunning; i++)
      await answer(system, `user${user}-${i}`, user, i === 0 ? (TOKENS * (user + 1)) / ANSWERS : TOKENS, load);
  });
  const finished = Promise.all(users);
  // A new cluster can take longer to deliver its first token than the whole of a quick run.
  await Promise.race([until(() => load.latencies.length > 0, 30_000), finished]);
  await Promise.race([sleep(WARM_UP_MS), finished]);
  const [cpuBefore, began, first] = [cpuOf(system.servers), performance.now(), load.latencies.length];
  await Promise.race([sleep(MEASURE_MS), finished]);
  const [cpuUsed, seconds] = [cpuOf(system.servers) - cpuBefore, (performance.now() - began) / 1000];
  const latencies = load.latencies.slice(first);
  load.isRunning = false;
  await finished;
  await until(() => load.unread === 0, 30_000);
  if (load.unread !== 0) throw new Error(`${load.unread} tokens did not reach their readers`);
  const cpu = cpuUsed / latencies.length;
  const [p50, p99] = [0.5, 0.99].map((fraction) => percentile(latencies, fraction));
  return { cpu, cpuAgainstRelease: cpu, rate: latencies.length / seconds, p50, p99 };
}

export const answers = {
  title: 'AI answers',
  description:
    'A backend writes 100 answers at once to three nodes, each with 500 tokens at 50 per second. Every answer has a reader, and the readers are spread over the nodes. The CPU time includes creating and closing the answers. lumesh receives them from lumesh-client with its defaults, and pages read them with server-sent events.',
  caveat:
    'With `--against=0.17.0`, that release gets one request per token on its Durable Streams listener, and each answer waits for the previous response. NATS gets one publish per token with a message ID, to one JetStream stream with three replicas and `sync_interval: always`. Each answer has a subject and a push consumer in memory without acknowledgments.',
  systems: [
    { ...LUMESH, start: (name) => (name === PER_TOKEN_RELEASE ? startRequestPerToken() : startLumeshAnswers()) },
    { ...NATS, start: startJetStreamAnswers },
  ],
  metrics: {
    cpu: lower('Server CPU µs per token', { aim: { limit: 1, of: NATS.name } }),
    cpuAgainstRelease: lower('The same, against one request per token', {
      aim: { limit: 0.33, of: PER_TOKEN_RELEASE },
    }),
    rate: higher('Tokens read per second'),
    p50: lower('p50 ms from the append to the reader'),
    p99: lower('p99 ms from the append to the reader', { aim: { limit: 150 } }),
  },
  run: (start, name) => using(() => start(name), writeAnswers),
};
