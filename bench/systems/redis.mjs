import { freePort, startProgram, temporaryFolder } from '../lib/process.mjs';
import { programVersion, REDIS_SERVER } from '../lib/programs.mjs';

/** The slow-consumer limit for all systems. */
const BUFFER = 64 << 20;

export const redisVersion = () => programVersion('Redis', REDIS_SERVER, '--version');

export async function startRedis() {
  const port = await freePort();
  const args = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--appendonly', 'no'];
  args.push('--client-output-buffer-limit', `pubsub ${BUFFER} ${BUFFER} 60`);
  const isReady = (output) => output.includes('Ready to accept connections');
  const server = await startProgram(REDIS_SERVER, args, isReady, { cwd: temporaryFolder() });
  return { servers: [server], address: () => ({ port }), stop: () => server.stop() };
}
