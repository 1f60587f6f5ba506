/** The process that `startViewers` of viewers.mjs controls. */
import { joinRoom } from './viewers.mjs';

const CONCURRENT_JOINS = 20;
const SAMPLE_EVERY = 37;
const viewers = [];

const METHODS = {
  async join(address, channels, perChannel, readsHistory = false) {
    let started = 0;
    const joinNext = async () => {
      while (started < channels.length * perChannel) {
        const i = started++;
        const options = { isSampled: i % SAMPLE_EVERY === 0, readsHistory };
        viewers.push(await joinRoom(address, channels[i % channels.length], options));
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_JOINS }, joinNext));
  },
  hasReceived: (offset) => viewers.findLast((viewer) => viewer.lastOffset() !== offset) === undefined,
  takeDelays: () => viewers.flatMap(({ delays }) => delays.splice(0)),
};

process.on('message', async ({ method, args }) => process.send({ result: await METHODS[method](...args) }));
process.on('disconnect', () => process.exit());
