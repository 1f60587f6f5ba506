/** `lumesh outbox`: checks the options, and runs the relay until a signal stops it (docs/outbox.md). */
import { readFileSync } from 'node:fs';
import { decodeSecret } from '../config/sources/text-file.js';
import { readVariable } from '../config/sources/variables.js';
import { createStderrLog } from '../observability/log.js';
import { checkDatabaseUrl } from '../outbox/database.js';
import { CENTRIFUGO_FORMAT } from '../outbox/formats/centrifugo.js';
import { LUMESH_FORMAT } from '../outbox/formats/lumesh.js';
import { LayoutError, TABLE_NAME } from '../outbox/layout.js';
import { Monitor } from '../outbox/monitor.js';
import type { NodeOptions } from '../outbox/nodes.js';
import { Relay } from '../outbox/relay.js';
import { Reporter } from '../outbox/reporter.js';
import { CommandError, EXIT, startFailure } from './exit.js';
import { apiUrl, authHeaders, type ClientOptions, timeoutSeconds, tlsOptions } from './remote/api-client.js';
import { maintainReadyFile } from './start/ready-file.js';
import { onSignals } from './start/signals.js';

const FORMATS = { lumesh: LUMESH_FORMAT, centrifugo: CENTRIFUGO_FORMAT };
/** How long a shutdown waits for requests in flight. Their rows stay in the table if it ends earlier. */
const SHUTDOWN_MS = 5000;

interface OutboxOptions extends ClientOptions {
  readonly database?: string;
  readonly databaseFile?: string;
  readonly table: string;
  readonly format: keyof typeof FORMATS;
  readonly pollMs: number;
  readonly trustIdOrder?: boolean;
  readonly metricsPort?: number;
  readonly metricsBind?: string;
}

const usageError = (text: string): CommandError => new CommandError(EXIT.usage, text);

export async function outbox(options: OutboxOptions): Promise<void> {
  const { table, pollMs, trustIdOrder, metricsPort, metricsBind } = options;
  if (!TABLE_NAME.test(table))
    throw usageError(
      `--table must be an SQL name, such as outbox, app.outbox or '"Outbox"', not ${JSON.stringify(table)}`,
    );
  if (metricsBind !== undefined && metricsPort === undefined)
    throw usageError('--metrics-bind requires --metrics-port');
  const nodes = nodeOptions(options);
  const database = checkDatabaseUrl(databaseUrl(options), process.env);
  if (typeof database === 'string') throw usageError(`invalid database URL: ${database}`);

  const log = createStderrLog();
  if (database.ignored.length > 0)
    log.warn('these parameters of the database URL have no effect', { parameters: database.ignored.join(', ') });
  for (const warning of database.tls.warnings) log.warn(warning);
  const reporter = new Reporter(log);
  let monitor: Monitor | undefined;
  if (metricsPort !== undefined) {
    monitor = new Monitor(table, reporter);
    const port = await monitor.listen(metricsBind ?? '127.0.0.1', metricsPort).catch((error: Error) => {
      throw startFailure(error);
    });
    log.info('serving health checks and metrics', { port });
  }
  const format = FORMATS[options.format];
  const relay = new Relay({ database, table, format, pollMs, trustIdOrder, nodes, reporter, onStats: monitor?.update });
  const forceExit = (): never => process.exit(EXIT.done);
  const leave = (): void => {
    relay.stop();
    setTimeout(forceExit, SHUTDOWN_MS).unref();
  };
  onSignals({ leave, forceExit });
  const readyFile = readVariable(process.env, 'LUMESH_READY_FILE');
  const removeReadyFile = readyFile === '' ? null : maintainReadyFile(readyFile, () => reporter.isDatabaseUp, log);
  try {
    await relay.run();
  } catch (error) {
    throw error instanceof LayoutError ? usageError(error.message) : error;
  } finally {
    removeReadyFile?.();
    monitor?.close();
  }
}

function nodeOptions(options: OutboxOptions): NodeOptions {
  // Splitting at a comma within a password would put a part of that password into an error message.
  if (options.api.includes('@'))
    throw usageError('--api must not contain credentials; pass them with --user or LUMESH_USER');
  return {
    origins: options.api.split(',').map((api) => apiUrl({ api: api.trim() }, '/').origin),
    headers: authHeaders(options),
    tls: tlsOptions(options),
    timeoutMs: timeoutSeconds(options) * 1000,
  };
}

function databaseUrl({ database, databaseFile }: OutboxOptions): string {
  if (database !== undefined) return database;
  if (databaseFile !== undefined) return readUrl(databaseFile);
  const url = readVariable(process.env, 'LUMESH_OUTBOX_DATABASE');
  const file = readVariable(process.env, 'LUMESH_OUTBOX_DATABASE_FILE');
  if (url !== '' && file !== '')
    throw usageError('set only one of LUMESH_OUTBOX_DATABASE and LUMESH_OUTBOX_DATABASE_FILE');
  if (url === '' && file === '')
    throw usageError(
      'outbox needs a PostgreSQL URL; pass --database or --database-file, or set LUMESH_OUTBOX_DATABASE',
    );
  return url || readUrl(file);
}

function readUrl(file: string): string {
  try {
    return decodeSecret(readFileSync(file)).trim();
  } catch (error) {
    throw usageError(`cannot read the file with the database URL: ${(error as Error).message}`);
  }
}
