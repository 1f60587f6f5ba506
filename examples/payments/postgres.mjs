/** Runs a temporary PostgreSQL server from the installed programs. It does not use or change an existing database. */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import pg from 'pg';

/** Debian, the RPM packages and Homebrew install each version in a folder that is not on the PATH. */
const VERSION_FOLDERS = [
  ['/usr/lib/postgresql', ''],
  ['/usr', 'pgsql-'],
  ['/opt/homebrew/opt', 'postgresql'],
  ['/usr/local/opt', 'postgresql'],
];
const MAX_LOG_CHARACTERS = 10_000;

/** Returns the folder that contains the server's programs, or undefined if PostgreSQL is not installed. */
export function findPostgres() {
  const versions = VERSION_FOLDERS.filter(([parent]) => existsSync(parent)).flatMap(([parent, prefix]) =>
    readdirSync(parent)
      .filter((name) => name.startsWith(prefix))
      .sort((a, b) => b.localeCompare(a, 'en', { numeric: true }))
      .map((name) => join(parent, name, 'bin')),
  );
  return [...(process.env.PATH ?? '').split(delimiter), ...versions].find((folder) =>
    ['initdb', 'postgres'].every((program) => existsSync(join(folder, program))),
  );
}

/** Returns the user and group for `spawn`. PostgreSQL refuses to run as root, so root runs it as `nobody`. */
function serverAccount() {
  if (process.getuid() !== 0) return {};
  const id = (flag) => Number(execFileSync('id', [flag, 'nobody']));
  return { uid: id('-u'), gid: id('-g') };
}

/** A server process with a temporary directory. */
export class TemporaryServer {
  /** `files` maps the name of each file in the new directory to its contents. */
  constructor({ program, args, files, readyText, stopSignal }) {
    Object.assign(this, { program, args, readyText, stopSignal });
    this.directory = mkdtempSync(join(tmpdir(), 'lumesh-postgres-'));
    const { uid, gid } = serverAccount();
    this.spawnOptions = { uid, gid, cwd: this.directory, env: { ...process.env, LC_ALL: 'C' } };
    for (const [name, contents] of Object.entries(files))
      writeFileSync(join(this.directory, name), contents, { mode: 0o600 });
    if (uid === undefined) return;
    for (const name of [...Object.keys(files), '.']) chownSync(join(this.directory, name), uid, gid);
  }

  /** Starts the process, and waits until it accepts connections. */
  start() {
    this.child = spawn(this.program, this.args, { ...this.spawnOptions, stdio: ['ignore', 'ignore', 'pipe'] });
    // Subprocesses inherit standard error, so `close` also waits for them.
    this.closed = new Promise((resolve) => this.child.once('close', resolve));
    this.log = '';
    return new Promise((resolve, reject) => {
      this.child.once('error', reject);
      this.closed.then(() => reject(new Error(`${this.program} exited before it was ready:\n${this.log}`)));
      this.child.stderr.on('data', (chunk) => {
        this.log = this.log.slice(-MAX_LOG_CHARACTERS) + chunk;
        if (this.log.includes(this.readyText)) resolve();
      });
    });
  }

  /** Stops the process, and deletes its directory. */
  async stop() {
    this.child?.kill(this.stopSignal);
    await this.closed;
    rmSync(this.directory, { recursive: true, force: true });
  }
}

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address();
  await once(server.close(), 'close');
  return port;
}

async function runSql(url, sql) {
  const client = new pg.Client(url);
  await client.connect();
  await client.query(sql).finally(() => client.end());
}

/** Starts a new database on a loopback port. Returns the server, and a URL with the superuser's password. */
export async function startPostgres({ port, schema, settings = {}, files = {}, folder = findPostgres() }) {
  port ??= await freePort();
  const password = randomBytes(16).toString('hex');
  const url = `postgres://postgres:${password}@127.0.0.1:${port}/postgres`;
  const options = { port, listen_addresses: '127.0.0.1', unix_socket_directories: '', ...settings };
  const server = new TemporaryServer({
    program: join(folder, 'postgres'),
    args: ['-D', 'data', ...Object.entries(options).map(([name, value]) => `--${name}=${value}`)],
    files: { ...files, password },
    readyText: 'ready to accept connections',
    // The data is about to be deleted, so the server can shut down without a checkpoint.
    stopSignal: 'SIGQUIT',
  });
  try {
    const login = ['--username=postgres', '--pwfile=password', '--auth=scram-sha-256'];
    const args = ['-D', 'data', '--encoding=UTF8', '--no-sync', ...login];
    await promisify(execFile)(join(folder, 'initdb'), args, server.spawnOptions);
    await server.start();
    if (schema) await runSql(url, schema);
  } catch (error) {
    await server.stop();
    throw error;
  }
  return { server, url };
}
