/** `lumesh start --temporary`: adapts an application's configuration to a single node for its tests. */
import { mkdtempSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isatty } from 'node:tty';
import { portFlags } from '../../config/implicit-port.js';
import { loadConfig, type Origins } from '../../config/load.js';
import { CommandError, EXIT } from '../exit.js';
import { requestShutdown } from './signals.js';

const ISOLATION = [
  'cluster.bind=127.0.0.1',
  'cluster.port=0',
  'cluster.advertise=',
  'cluster.seeds=',
  'api.bind=127.0.0.1',
  'api.port=0',
  'api.healthPort=0',
  'api.grpcPort=0',
  'api.redisPort=0',
  'storage.bootstrap=1',
];
/** The test helpers of lumesh-client read the addresses from the `ready` line of the log. */
const DEFAULTS = ['drainSeconds=0', 'logging.format=json', 'logging.level=info'];

/** Creates a data directory that is deleted on exit, and returns the `--set` flags of the node. */
export function prepareTemporaryNode(origins: Origins, workers: number): string[] {
  if (workers !== 1) throw new CommandError(EXIT.usage, '--temporary starts one process; remove --workers');
  const directory = mkdtempSync(join(tmpdir(), 'lumesh-temporary-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
  const flags = [...DEFAULTS, ...ISOLATION, `storage.directory=${directory}`, ...(origins.flags ?? [])];
  const { config, sources } = loadConfig({ ...origins, flags });
  stopWithParent();
  const listeners = config.servers.flatMap((_, i) => [`servers.${i}.bind=127.0.0.1`, ...portFlags(sources, i, 0)]);
  const isExplicit = (flag: string): boolean => flags.some((other) => other.split('=')[0] === flag.split('=')[0]);
  return [...flags, ...listeners.filter((flag) => !isExplicit(flag))];
}

/** A pipe on standard input closes even if the test runner is killed. */
function stopWithParent(): void {
  if (!isatty(0) && process.stdin instanceof Socket) process.stdin.on('end', requestShutdown).resume().unref();
}
