/** Starts, kills and restarts PostgreSQL and PgBouncer on free ports, for tests and benchmarks. */
import { childrenOf, trySignal } from '../../cli/running.js';
import { missing } from '../../support/missing.js';
import { claimPort } from '../../support/ports.js';

const example = await import(new URL('../../../examples/payments/postgres.mjs', import.meta.url).href);

// Debian installs PgBouncer in a folder that is only on the PATH of root.
const PGBOUNCER = ['pgbouncer', '/usr/sbin/pgbouncer'].find((program) => !missing(program, '--version'));

export const postgresIsMissing = example.findPostgres() === undefined && 'PostgreSQL is not installed';
export const pgBouncerIsMissing = postgresIsMissing || (PGBOUNCER === undefined && 'PgBouncer is not installed');

export interface Database {
  /** Connects to the database `postgres` as its superuser, with a password. */
  readonly url: string;
  readonly port: number;
  /** Sends SIGKILL to all processes of the server, and waits until they have ended. */
  kill(): Promise<void>;
  /** Starts a killed server with the same port and data, and waits until it accepts connections. */
  restart(): Promise<void>;
  /** Stops the server, and deletes its data. */
  stop(): Promise<void>;
}

export interface PostgresOptions {
  /** Settings of postgresql.conf. `fsync` is off by default, because the data survives a killed process without it. */
  readonly settings?: Readonly<Record<string, string | number>>;
  /** The contents of files that the server owns, such as a TLS key. A setting refers to one as `../NAME`. */
  readonly files?: Readonly<Record<string, string | Buffer>>;
  /** The folder of the server's programs. */
  readonly folder?: string;
}

export async function startPostgres({ settings, files, folder }: PostgresOptions = {}): Promise<Database> {
  const port = await claimPort();
  const { server, url } = await example.startPostgres({ port, files, folder, settings: { fsync: 'off', ...settings } });
  return control(server, url, port);
}

/** Starts PgBouncer in transaction mode, for all databases and roles of `postgres`. */
export async function startPgBouncer(postgres: Database): Promise<Database> {
  const port = await claimPort();
  const url = new URL(postgres.url);
  url.port = String(port);
  const config = `[databases]
* = host=127.0.0.1 port=${postgres.port} auth_user=${url.username}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = scram-sha-256
auth_file = users.txt
pool_mode = transaction
; Changing the server connection for each transaction exposes a client that relies on session state.
server_round_robin = 1
; By default, PgBouncer waits 15 seconds before it reconnects to a restarted server.
server_login_retry = 0.2
`;
  const server = new example.TemporaryServer({
    program: PGBOUNCER,
    args: ['pgbouncer.ini'],
    files: { 'pgbouncer.ini': config, 'users.txt': `"${url.username}" "${url.password}"\n` },
    readyText: 'process up',
    stopSignal: 'SIGKILL',
  });
  try {
    await server.start();
  } catch (error) {
    await server.stop();
    throw error;
  }
  return control(server, url.href, port);
}

function control(server, url: string, port: number): Database {
  return {
    url,
    port,
    async kill() {
      // Each PostgreSQL process has its own process group. Pausing the parent keeps it from starting more of them.
      if (server.child.kill('SIGSTOP')) for (const pid of childrenOf(server.child)) trySignal(pid, 'SIGKILL');
      server.child.kill('SIGKILL');
      await server.closed;
    },
    restart: () => server.start(),
    stop: () => server.stop(),
  };
}
