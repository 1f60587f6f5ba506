/** Publishing over gRPC. The client is a raw HTTP/2 stream that writes prepared messages. */
import { publishRequest, publishStream } from '../clients/grpc.mjs';
import { finish, measureLoad, subscribers } from '../lib/api-load.mjs';
import { higher, median, quick } from '../lib/measure.mjs';
import { LUMESH } from '../systems/index.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const ROUNDS = quick ? 1 : 3;
const SECONDS = 2;
const WINDOW = 4096;
const BATCH = 64;

/** Keeps the window full. Each response is `00 00000004 0803 2001`, meaning success 3 and ID 1. */
function streamLoad(port) {
  const stream = publishStream(port);
  const answer = Buffer.from([0, 0, 0, 0, 4, 0x08, 3, 0x20, 1]);
  const many = Buffer.concat(Array(BATCH).fill(publishRequest('user:1001', 'x'.repeat(64))));
  let received = 0;
  let sent = 0;
  const count = () => Math.floor(received / answer.length);
  const load = { stopped: false, count, inFlight: () => sent - count(), close: () => stream.session.destroy() };
  const pump = () => {
    while (!load.stopped && sent + BATCH - count() <= WINDOW) {
      stream.write(many);
      sent += BATCH;
    }
  };
  stream.once('data', (first) => {
    if (!first.subarray(0, answer.length).equals(answer))
      throw new Error(`unexpected answer: ${first.toString('hex')}`);
  });
  stream.on('data', (bytes) => {
    received += bytes.length;
    pump();
  });
  pump();
  return load;
}

async function run() {
  const node = await startLumesh(1);
  const [server] = node.servers;
  const audience = await subscribers(node, 'user:1001', 3);
  const results = [];
  let published = 0;
  for (let round = 0; round < ROUNDS; round++) {
    const load = streamLoad(node.grpcs[0]);
    await measureLoad(server, 0.5, load.count);
    results.push(await measureLoad(server, SECONDS, load.count));
    published += await finish(load);
  }
  await audience.close(published);
  await node.stop();
  return { rate: median(results.map((result) => result.perSecond)) };
}

export const grpcPublish = {
  title: 'gRPC publish',
  description: 'One `PublishStream` with 4,096 messages in flight publishes to three subscribers on the same node.',
  systems: [LUMESH],
  rounds: 1,
  metrics: { rate: higher('Publishes per second') },
  run,
};
