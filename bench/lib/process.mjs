/** Starts server processes and reads their CPU time and memory from /proc. */
import { spawn } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** Child processes and temporary folders are removed on exit. */
const running = new Set();
const folders = [];
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
  // Retry, because a dying server may still be writing.
  for (const folder of folders) rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

export class Server {
  #child;
  constructor(child) {
    this.#child = child;
    this.pid = child.pid;
    running.add(child);
    child.once('exit', () => running.delete(child));
  }

  /** Returns the user and system CPU time of all threads, in microseconds. */
  cpu() {
    return cpuOfProcess(this.pid);
  }

  /** The bytes that the process has sent to the disk, or has left in the page cache for it. */
  writtenBytes() {
    return writtenBytesOf(this.pid);
  }

  /** Resident memory in bytes. */
  rss() {
    const pages = Number(readFileSync(`/proc/${this.pid}/statm`, 'latin1').split(' ')[1]);
    return pages * 4096;
  }

  /** Resident memory in bytes, without the mapped files that the system can reclaim. It is 0 after the process has exited. */
  anonymousMemory() {
    if (!running.has(this.#child)) return 0;
    return 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${this.pid}/status`, 'latin1'))?.[1] ?? 0);
  }

  async stop(signal = 'SIGTERM', killAfterMs = 5000) {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const ended = new Promise((resolve) => this.#child.once('exit', resolve));
    this.#child.stopping = true;
    this.#child.kill(signal);
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), killAfterMs);
    await ended;
    clearTimeout(timer);
  }
}

/** Returns the process IDs of a supervisor's workers. */
export const workersOf = ({ pid }) =>
  (readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').match(/\d+/g) ?? []).map(Number);

export const writtenBytesOf = (pid) =>
  Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))[1]);

/** Reads schedstat, which has nanosecond resolution. /proc/PID/stat has only 10 ms. */
function cpuOfProcess(pid) {
  let nanoseconds = 0;
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      nanoseconds += Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'latin1').split(' ')[0]);
    } catch {
      // The thread has just exited.
    }
  }
  return nanoseconds / 1000;
}

/** Returns the CPU time of this process's children that have exited, in microseconds. */
export function cpuOfExitedChildren() {
  const fields = readFileSync('/proc/self/stat', 'latin1').split(') ').at(-1).split(' ');
  const [userTicks, systemTicks] = fields.slice(13, 15).map(Number);
  return (userTicks + systemTicks) * 10_000;
}

/** Returns the total CPU time of the servers, in microseconds. */
export const cpuOf = (servers) => servers.reduce((sum, server) => sum + server.cpu(), 0);

/**
 * Waits until the servers have used less than 10% of a core for 100 ms, or for at most 10 s. This lets them finish work
 * that follows an acknowledgment, such as propagating a subscription, so that it is counted for every system.
 */
export async function untilIdle(servers) {
  for (let tries = 0; tries < 100; tries++) {
    const before = cpuOf(servers);
    await sleep(100);
    if (cpuOf(servers) - before < 10_000) return;
  }
}

/** Starts a Node.js script and resolves when it sends `{ port }` over IPC. */
export function startScript(url, args = [], nodeArgs = []) {
  const child = spawn(process.execPath, [...nodeArgs, url.pathname, ...args.map(String)], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
  return new Promise((resolve, reject) => {
    child.once('message', (ready) => resolve({ server: new Server(child), ...ready }));
    child.once('exit', (code) => reject(new Error(`${url.pathname} exited with status ${code}`)));
  });
}

/** Starts a program and resolves when `until(output)` is true, or immediately if `until` is null. */
export function startProgram(command, args, until, options = {}) {
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'], ...options });
  return new Promise((resolve, reject) => {
    let output = '';
    let ready = until === null;
    if (ready) resolve(new Server(child));
    const onOutput = (chunk) => {
      if (process.env.BENCH_LOG) process.stderr.write(chunk);
      output = ready ? `${output}${chunk}`.slice(-2000) : output + chunk;
      if (ready || !until(output)) return;
      ready = true;
      resolve(new Server(child));
    };
    child.stdout.on('data', onOutput);
    child.stderr.on('data', onOutput);
    child.once('error', reject);
    child.once('exit', (code) => {
      if (!ready) reject(new Error(`${command} exited with status ${code}:\n${output.slice(-2000)}`));
      else if (code && !child.stopping) console.error(`${command} ${args[0]} exited with status ${code}:\n${output}`);
    });
  });
}

/** Creates a folder that is removed on exit. */
export function temporaryFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'lumesh-bench-'));
  folders.push(folder);
  return folder;
}

/** Ports start below Linux's range for outgoing connections, so that no client takes the port of a node while it restarts. */
let nextPort = 12_000 + Math.floor(Math.random() * 16_000);

/** Returns a port that is currently free, and a different one each time. */
export function freePort() {
  const port = nextPort++;
  return new Promise((resolve, reject) => {
    const server = createServer().listen(port, '127.0.0.1', () => server.close(() => resolve(port)));
    server.once('error', (error) => (error.code === 'EADDRINUSE' ? resolve(freePort()) : reject(error)));
  });
}

/** Returns `kinds` lists of `count` free ports. */
export const freePorts = (kinds, count) =>
  Promise.all(Array.from({ length: kinds }, () => Promise.all(Array.from({ length: count }, freePort))));

/** Resolves when the port accepts connections. */
export async function accepts(port) {
  for (let tries = 0; tries < 250; tries++) {
    const open = await new Promise((resolve) => {
      const socket = connect({ port, host: '127.0.0.1' }, () => {
        socket.destroy();
        resolve(true);
      }).on('error', () => resolve(false));
    });
    if (open) return;
    await sleep(20);
  }
  throw new Error(`timed out waiting for port ${port} to accept connections`);
}

export const killAll = (servers) => Promise.all(servers.map((server) => server.stop('SIGKILL')));

export async function freezeFor({ pid }, ms) {
  process.kill(pid, 'SIGSTOP');
  await sleep(ms);
  process.kill(pid, 'SIGCONT');
}
