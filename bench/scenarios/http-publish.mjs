/** Publishing over HTTP. NATS has no HTTP API. */
import { finish, httpLoad, measureLoad, subscribers } from '../lib/api-load.mjs';
import { higher, quick } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { using } from '../lib/workloads.mjs';
import { CENTRIFUGO, LUMESH } from '../systems/index.mjs';

const PUBLISHERS = 32;
const SECONDS = quick ? 1.5 : 4;
const CHANNEL = 'user1001';
const DATA = 'x'.repeat(64);

/** The path, the request body and the expected end of the response. */
const LUMESH_CALL = ['/v1/mesh/publish', { c: CHANNEL, d: DATA }, '{"E":null,"r":{"s":3,"f":0}}'];
const CENTRIFUGO_CALL = ['/api/publish', { channel: CHANNEL, data: DATA }, '{"result":{}}'];

const publishers = (start, [path, body, answer]) =>
  using(start, async (system) => {
    const audience = await subscribers(system, CHANNEL, 3, 1);
    const load = httpLoad(system.apis[0], JSON.stringify(body), answer, PUBLISHERS, path);
    const servers = { cpu: () => cpuOf(system.servers) };
    await measureLoad(servers, 1, load.count);
    const { perSecond, perCpuSecond } = await measureLoad(servers, SECONDS, load.count);
    await audience.close(await finish(load));
    return { 'publishes/s': perSecond, 'publishes/CPU s': perCpuSecond };
  });

export const httpPublish = {
  title: 'HTTP publish',
  description:
    '32 keep-alive connections publish on node 1, one request at a time each, to three subscribers on node 2.',
  systems: [LUMESH, CENTRIFUGO],
  metrics: { 'publishes/CPU s': higher('Publishes per CPU second') },
  run: (start, name) => publishers(() => start(2), name === 'lumesh' ? LUMESH_CALL : CENTRIFUGO_CALL),
};
