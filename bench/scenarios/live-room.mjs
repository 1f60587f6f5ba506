/** A room with many viewers whose comments arrive one at a time, and its effect on a user outside the room. */
import { setTimeout as sleep } from 'node:timers/promises';
import { joinRoom, startViewers } from '../clients/viewers.mjs';
import { lower, percentile, quick } from '../lib/measure.mjs';
import { cpuOf, untilIdle } from '../lib/process.mjs';
import { waitFor } from '../lib/wait.mjs';
import { using } from '../lib/workloads.mjs';
import { CENTRIFUGO, LUMESH } from '../systems/index.mjs';
import { startCentrifugoRoom, startLumeshRoom } from '../systems/live-room.mjs';

const COMMENT_BYTES = 300;
const AUTHORS = 20;
const NOTIFICATIONS_PER_SECOND = 47;
const WARM_UP_SECONDS = quick ? 0.2 : 5;
const SECONDS = quick ? 0.5 : 5;
const TIMEOUT_MS = 180_000;
const WORDS = 'what a goal that was the best stream hello from here great play again who is next so close wow'.split(
  ' ',
);

let seed = 1;
function random(limit) {
  seed = (seed * 48271) % 2147483647;
  return seed % limit;
}

/** Returns a comment with its send time in milliseconds, on a clock that all processes share. */
function createComment() {
  const user = random(1e6);
  const comment = {
    type: 'comment',
    sentAt: Number(process.hrtime.bigint() / 1000n) / 1000,
    author: {
      id: user,
      name: `viewer${user}`,
      avatar: `https://cdn.example.com/avatars/small/${user}.png`,
      badges: ['subscriber'],
      isModerator: false,
    },
    language: 'en',
    replyTo: null,
    text: '',
  };
  const length = COMMENT_BYTES - JSON.stringify(comment).length;
  while (comment.text.length < length) comment.text += `${WORDS[random(WORDS.length)]} `;
  return comment;
}

/** Publishes to the channels in turn at a fixed rate, without waiting for responses. Resolves with the number of messages. */
async function publishWhile(authors, channels, perSecond, shouldContinue) {
  const began = performance.now();
  let sent = 0;
  for (; sent % channels.length > 0 || shouldContinue(sent / perSecond); sent++) {
    const waitMs = began + (1000 * sent) / perSecond - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    authors[sent % authors.length].publish(channels[sent % channels.length], createComment());
  }
  return sent;
}

async function measure(system, { viewers, rate, rooms = 1, joiners = 0 }) {
  const { address, servers } = system;
  const size = quick ? 40 : viewers / rooms;
  const channels = Array.from({ length: rooms }, (_, i) => `room.${i}`);
  const crowd = startViewers();
  const outsider = await joinRoom(address, 'user');
  const [backend, ...authors] = await Promise.all(Array.from({ length: 1 + AUTHORS }, () => joinRoom(address, 'idle')));
  let sent = 0;
  const comment = async (shouldContinue) => {
    const [count] = await Promise.all([
      publishWhile(authors, channels, rate * rooms, shouldContinue),
      publishWhile([backend], ['user'], NOTIFICATIONS_PER_SECOND, shouldContinue),
    ]);
    sent += count / rooms;
    await waitFor('every viewer to receive the last comment', () => crowd.call('hasReceived', sent), 20);
    return count * size;
  };
  try {
    await crowd.call('join', address, channels, size);
    await comment((seconds) => seconds < WARM_UP_SECONDS);
    await crowd.call('takeDelays');
    outsider.delays.length = 0;
    const [cpuBefore, began] = [cpuOf(servers), performance.now()];
    const deliveries = await comment((seconds) => seconds < SECONDS);
    const [cpu, ms] = [cpuOf(servers) - cpuBefore, performance.now() - began];
    const figures = {
      cpu: cpu / deliveries,
      busy: cpu / ms / 10,
      seconds: ms / 1000,
      comment: percentile(await crowd.call('takeDelays'), 0.99),
      outsider: percentile(outsider.delays, 0.99),
    };
    return joiners === 0 ? figures : await measureJoins(system, channels, quick ? 10 : joiners, comment);
  } finally {
    crowd.stop();
    for (const client of [...authors, backend, outsider]) client.close();
  }
}

/** Viewers connect and read the last comments, first in a silent room and then in a busy one. */
async function measureJoins({ address, servers }, channels, count, comment) {
  const join = async () => {
    const crowd = startViewers();
    await crowd.call('takeDelays');
    const [cpuBefore, began] = [cpuOf(servers), performance.now()];
    await crowd.call('join', address, channels, count, true).finally(crowd.stop);
    return { seconds: (performance.now() - began) / 1000, cpuMs: (cpuOf(servers) - cpuBefore) / 1000 / count };
  };
  const silent = await join();
  await untilIdle(servers);
  let hasJoined = false;
  const joined = join().finally(() => {
    hasJoined = true;
  });
  const [busy] = await Promise.all([joined, comment(() => !hasJoined)]);
  return { cpu: silent.cpuMs, silent: silent.seconds, seconds: busy.seconds };
}

/** `BENCH_CASES` selects some of the cases by name. */
const runCases = (cases) => async (start) => {
  const figures = {};
  for (const [name, load] of Object.entries(cases)) {
    if (process.env.BENCH_CASES?.split(',').includes(name) === false) continue;
    const result = await using(
      () => start(load),
      (system) => measure(system, load),
      TIMEOUT_MS,
    );
    for (const [key, value] of Object.entries(result)) figures[`${name} ${key}`] = value;
  }
  return figures;
};

const systems = [
  { ...LUMESH, start: startLumeshRoom },
  { ...CENTRIFUGO, start: startCentrifugoRoom },
];

export const LIVE_ROOM = {
  'live-room': {
    title: 'A live room',
    description:
      'One node sends 50 comments of 300 bytes per second to 2,000 viewers, over TLS and the Centrifugo protocol. A user outside the room receives notifications meanwhile. With compression, the room has 1,000 viewers. After 5 seconds of warm-up, 5 seconds are measured.',
    caveat: 'Centrifugo runs with `GOMAXPROCS=1` and a longer write timeout, and without its optional write delay.',
    systems,
    metrics: {
      'tls cpu': lower('CPU µs per delivery', {
        aim: { limit: 0.4, of: CENTRIFUGO.name },
      }),
      'tls comment': lower('p99 ms of a comment', { aim: { limit: 250 } }),
      'tls outsider': lower('p99 ms outside the room', { aim: { limit: 20 } }),
      'compressed cpu': lower('CPU µs per delivery, compressed'),
      'compressed comment': lower('p99 ms of a comment, compressed'),
      'compressed outsider': lower('p99 ms outside the room, compressed'),
    },
    run: runCases({
      tls: { viewers: 2000, rate: 50, tls: true },
      compressed: { viewers: 1000, rate: 50, tls: true, compression: true },
    }),
  },
  'live-room-loads': {
    title: 'Live rooms under other loads',
    description:
      'The workload of `live-room`, with other sizes and rates. A viewer that joins reads the last 50 comments.',
    systems,
    metrics: {
      'plain busy': lower('% of a core, 2,000 viewers, 100 per second', { aim: { limit: 50 } }),
      'large busy': lower('% of a core, 5,000 viewers with TLS, 50 per second'),
      'rooms busy': lower('% of a core, 40 rooms of 100 viewers, 25 per second each'),
      'flood seconds': lower('Seconds to send 5 s of 200 per second to 1,000 viewers, compressed', {
        aim: { limit: 6 },
      }),
      'joins cpu': lower('CPU ms per join with TLS'),
      'joins silent': lower('Seconds for 400 viewers to join 1,600, silent room', { aim: { limit: 4.3 } }),
      'joins seconds': lower('Seconds for 400 viewers to join 1,600, 100 per second', { aim: { limit: 5.2 } }),
    },
    run: runCases({
      plain: { viewers: 2000, rate: 100 },
      large: { viewers: 5000, rate: 50, tls: true },
      rooms: { viewers: 4000, rate: 25, rooms: 40 },
      flood: { viewers: 1000, rate: 200, compression: true },
      joins: { viewers: 1600, rate: 100, tls: true, joiners: 400 },
    }),
  },
};
