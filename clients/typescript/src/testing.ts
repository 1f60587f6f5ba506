/** `lumesh-client/testing`: starts a real node for an application's tests. */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import process from 'node:process';
import { createInterface } from 'node:readline';
import { checkNoOthers } from './options.js';

export interface TestNodeOptions {
  /** The configuration file. Default: `lumesh.yaml`, if it exists. */
  readonly config?: string | undefined;
  /** Overrides by path, such as `{ 'clients.publish': ['chat:*'] }`. */
  readonly settings?: Readonly<Record<string, unknown>> | undefined;
  /** The server's program and its first arguments. Default: `LUMESH_COMMAND`, or else `lumesh`. */
  readonly command?: readonly string[] | undefined;
}

export interface TestNode {
  /** The address of the API, for `new Lumesh`. */
  readonly url: string;
  /** The `host:port` of each entry in `servers`. */
  readonly listeners: readonly string[];
  /** Stops the node and deletes its data. */
  stop(): Promise<void>;
}

const START_SECONDS = 60;
const STOP_SECONDS = 10;
const KEPT_LOG_CHARACTERS = 16_384;

/** Starts a single node on free loopback ports, with an empty data directory. */
export async function startNode(options: TestNodeOptions = {}): Promise<TestNode> {
  const { config, settings = {}, command, ...others } = options;
  checkNoOthers('startNode', others);
  // The server would read the variable as a setting.
  const { LUMESH_COMMAND = '', ...env } = process.env;
  const [program = 'lumesh', ...args] = command ?? splitWords(LUMESH_COMMAND);
  args.push('start', '--temporary', ...(config === undefined ? [] : [config]));
  for (const [path, value] of Object.entries(settings))
    args.push('--set', `${path}=${typeof value === 'string' ? value : JSON.stringify(value)}`);
  const script = program === 'lumesh' && process.platform === 'win32' ? findServerScript() : undefined;
  const child = script === undefined ? spawn(program, args, { env }) : spawn('node', [script, ...args], { env });
  const closed = new Promise((resolve) => child.once('close', resolve));
  const killAfter = (seconds: number) => setTimeout(() => child.kill('SIGKILL'), seconds * 1000);

  async function stop(): Promise<void> {
    const timer = killAfter(STOP_SECONDS);
    // Unlike a signal, the end of the input also reaches a node behind a wrapper such as npx.
    child.stdin.destroy();
    await closed;
    clearTimeout(timer);
  }

  const timer = killAfter(START_SECONDS);
  return new Promise<TestNode>((resolve, reject) => {
    let log = '';
    const onLine = (line: string): void => {
      log = `${log}\n${line}`.slice(-KEPT_LOG_CHARACTERS);
      if (!line.includes('"event":"ready"')) return;
      const ready = JSON.parse(line);
      resolve({ url: ready.console.replace(/\/$/, ''), listeners: ready.clients, stop });
    };
    for (const input of [child.stdout, child.stderr]) createInterface({ input }).on('line', onLine);
    child.once('close', () => reject(new Error(`the lumesh node did not become ready:${log}`)));
    child.once('error', (cause) =>
      reject(new Error(`cannot run ${program}; install the lumesh server, or set LUMESH_COMMAND`, { cause })),
    );
  }).finally(() => clearTimeout(timer));
}

/** Finds the script behind a local or global lumesh.cmd. That batch file needs cmd.exe, which would interpret the settings. */
function findServerScript(): string | undefined {
  return (process.env.PATH ?? '')
    .split(delimiter)
    .filter((folder) => existsSync(join(folder, 'lumesh.cmd')))
    .flatMap((folder) => ['..', 'node_modules'].map((modules) => join(folder, modules, 'lumesh/bin/lumesh.js')))
    .find((script) => existsSync(script));
}

/** Splits a command at spaces, except within a quoted word. */
function splitWords(command: string): string[] {
  return [...command.matchAll(/(["'])(.*?)\1|\S+/g)].map(([word, , quoted]) => quoted ?? word);
}
