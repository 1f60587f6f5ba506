/** The clients that make one channel busy in scenarios/isolation.mjs. Each request names an action and gets its result. */
import { Agent, get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { Member } from './member.mjs';

const JOINS_PER_SECOND = 200;
/** A shorter reply cannot list all members. */
const MIN_BYTES_PER_MEMBER = 50;
const RETRY_MS = 1000;

const members = [];
const times = (length, action) => Promise.all(Array.from({ length }, action));

const ACTIONS = {
  /** Resolves with the number of failures, as `list` does. */
  async join({ ports, count, subscribe }) {
    await times(count, async (_, i) => {
      await sleep((1000 * i) / JOINS_PER_SECOND);
      const member = new Member();
      if (await member.join(ports[i % ports.length], `member-${i}`, subscribe)) members.push(member);
    });
    return count - members.length;
  },

  async list({ channel, timeoutMs }) {
    const sizes = await Promise.all(members.map((member) => member.call({ presence: { channel } }, timeoutMs)));
    return sizes.filter((bytes) => bytes < members.length * MIN_BYTES_PER_MEMBER).length;
  },

  /** Each connection requests the URL again and again. Resolves with the successful reads per second. */
  async read({ url, connections, ms }) {
    const agent = new Agent({ keepAlive: true, maxFreeSockets: connections });
    const read = () =>
      new Promise((resolve) => {
        const received = (response) =>
          response.resume().on('close', () => resolve(response.complete && response.statusCode === 200));
        get(url, { agent }, received).on('error', () => resolve(false));
      });
    const began = performance.now();
    let reads = 0;
    await times(connections, async () => {
      while (performance.now() - began < ms) {
        if (await read()) reads++;
        else await sleep(RETRY_MS);
      }
    });
    return (reads * 1000) / (performance.now() - began);
  },
};

process.on('disconnect', () => process.exit());
process.on('message', async ({ action, ...options }) => process.send(await ACTIONS[action](options)));
