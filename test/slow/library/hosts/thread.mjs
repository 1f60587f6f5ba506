/** Runs a node in a worker thread, and ends the thread in the way that the first argument names. */
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import { LIBRARY, SETTINGS, statusWithLargeCookie } from './scenario.mjs';

const argv = process.argv.slice(2);
const [ending, engine] = argv;

if (isMainThread) {
  const worker = new Worker(new URL(import.meta.url), { argv });
  worker.on('error', ({ message }) => console.log(message));
  worker.on('message', (status) => {
    console.log(status);
    worker.terminate();
  });
} else {
  const { createNode } = await import(LIBRARY);
  // Only uWebSockets.js accepts compression.
  const servers = [{ ...SETTINGS.servers[0], compression: engine === undefined }];
  const node = await createNode({ ...SETTINGS, servers }, { log: false, engine });
  const status = await statusWithLargeCookie(node);
  if (ending === 'throw') throw new Error(`thrown after ${status}`);
  if (ending === 'close') await node.close();
  parentPort.postMessage(status);
}
