/** Runs the Durable Streams reference server with its file store. The arguments are its package folder and data directory. */
import { createRequire } from 'node:module';

// The server logs every slow append.
console.info = () => {};

const [packages, dataDir] = process.argv.slice(2);
const { DurableStreamTestServer } = createRequire(packages)('@durable-streams/server');
const url = await new DurableStreamTestServer({ port: 0, host: '127.0.0.1', dataDir, compression: false }).start();
process.send({ port: Number(new URL(url).port) });
