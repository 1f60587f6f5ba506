/** `lumesh demo` (`npm start`): runs several nodes on loopback as child processes and prints commands to try. */
import { type ChildProcess, fork } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { loadConfig } from '../config/load.js';
import type { Config } from '../config/schema.js';
import { packagePath } from '../runtime/package-path.js';
import { CommandError, EXIT } from './exit.js';
import { onSignals } from './signals.js';
import type { Report } from './supervisor/ipc-messages.js';

type Print = (text: string) => void;

/** Each node's ports are this much higher than the previous node's. */
const PORT_STEP = 10;

/**
 * Runs until Ctrl-C, then shuts all nodes down gracefully. Environment variables apply to every node; for example,
 * LUMESH_API_PORT=7789 shifts all API ports.
 */
export async function demo(nodes: number, print: Print, file?: string): Promise<void> {
  if (nodes < 1 || nodes > 100) throw new CommandError(EXIT.usage, '--nodes must be between 1 and 100');
  const { config } = loadConfig({ file, env: process.env });
  if (config.cluster.port === 0 && nodes > 1)
    throw new CommandError(
      EXIT.usage,
      'cluster.port must not be 0 in the demo, because the nodes use it to find each other',
    );
  print(`starting ${nodes} ${nodes === 1 ? 'node' : 'nodes'} …`);
  const processes = new DemoCluster(
    nodes,
    withTemporaryStorage(config, nodes, print),
    print,
    file === undefined ? [] : [file],
  );
  onSignals({ leave: () => processes.leave(), forceExit: () => processes.leave('SIGKILL') });
  try {
    const reports = await processes.start();
    if (!processes.leaving)
      print(
        instructions(
          reports.map((report) => report.addresses),
          processes.pids(),
          config.servers.findIndex(({ protocol, centrifuge }) => centrifuge || protocol === 'centrifuge'),
        ),
      );
  } catch (error) {
    const wasStopping = processes.leaving;
    processes.leave();
    await processes.ended;
    if (!wasStopping) throw error;
  }
  const keys = createInterface({ input: process.stdin });
  keys.on('line', (line) => processes.restart(Number(line.trim())));
  keys.on('close', () => processes.onInputClosed());
  const failed = await processes.ended;
  keys.close();
  process.stdin.pause();
  if (failed !== null) throw new CommandError(EXIT.refused, `a node exited with ${failed}; its log is above`);
}

/** The demo's node processes. The user can restart a node that has exited. */
class DemoCluster {
  leaving = false;
  /** True once standard input has closed, after which no node can be restarted. */
  private inputClosed = false;
  /** Resolves when all nodes have exited, with the first abnormal exit status, or null if there was none. */
  readonly ended: Promise<string | null>;
  private readonly nodes: (ChildProcess | null)[] = [];
  private failed: string | null = null;
  private resolveEnded: (failed: string | null) => void = () => undefined;

  constructor(
    private readonly size: number,
    private readonly config: Config,
    private readonly print: Print,
    private readonly fileArguments: readonly string[],
  ) {
    this.ended = new Promise((resolve) => {
      this.resolveEnded = resolve;
    });
  }

  /** Starts all nodes. Rejects if any of them exits before it is ready. */
  start(): Promise<Report[]> {
    return Promise.all(Array.from({ length: this.size }, (_, index) => this.launch(index, index === 0 ? [] : [0])));
  }

  pids(): (number | undefined)[] {
    return this.nodes.map((node) => node?.pid);
  }

  leave(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): void {
    if (!this.leaving) this.print('shutting down …');
    this.leaving = true;
    for (const node of this.nodes) node?.kill(signal);
    this.checkFinished();
  }

  /** Lets the demo exit once all nodes have exited. */
  onInputClosed(): void {
    this.inputClosed = true;
    this.checkFinished();
  }

  /** Restarts a node if it has exited. Node numbers start at 1. */
  restart(number: number): void {
    const index = number - 1;
    if (this.leaving || this.nodes[index] !== null) return;
    this.print(`restarting node-${number} …`);
    const others = this.nodes.flatMap((node, other) => (node === null ? [] : [other]));
    this.launch(index, others).then(
      () => this.print(`node-${number} is ready (PID ${this.nodes[index]?.pid}).`),
      // The node has already logged why it failed.
      () => undefined,
    );
  }

  /**
   * Starts a node that joins the nodes at the `seeds` indexes. Resolves when it is ready, and rejects if it exits
   * first.
   */
  private launch(index: number, seeds: readonly number[]): Promise<Report> {
    // Use a separate process group, so that Ctrl-C reaches only the demo, which then stops the nodes gracefully.
    const child = fork(MAIN, ['start', ...this.fileArguments, ...flagsOf(index, seeds, this.config)], {
      detached: true,
    });
    this.nodes[index] = child;
    return new Promise((resolve, reject) => {
      let ready = false;
      child.once('message', (message) => {
        ready = true;
        resolve(message as Report);
      });
      child.once('exit', (code, signal) => {
        this.nodes[index] = null;
        if (ready) this.onExit(index, signal ?? `code ${code}`);
        reject(new CommandError(code ?? EXIT.refused, `node-${index + 1} failed to start; see the error above`));
        this.checkFinished();
      });
    });
  }

  /** Records and reports a node's exit. */
  private onExit(index: number, status: string): void {
    if (status !== 'code 0' && (this.leaving || this.inputClosed)) this.failed ??= status;
    if (this.leaving) return;
    const hint = this.inputClosed ? '' : ` Type ${index + 1} and press Enter to restart it.`;
    this.print(`node-${index + 1} exited (${status}).${hint}`);
  }

  private checkFinished(): void {
    if ((this.leaving || this.inputClosed) && this.nodes.every((node) => node === null)) this.resolveEnded(this.failed);
  }
}

/** Replaces the data directory with one that is deleted on exit, so that the demo never opens an application's data. */
function withTemporaryStorage(config: Config, nodes: number, print: Print): Config {
  if (config.storage.directory === '') return config;
  const directory = mkdtempSync(join(tmpdir(), 'lumesh-demo-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
  print(`durable channels are stored in ${directory} until the demo ends`);
  return { ...config, storage: { ...config.storage, directory, bootstrap: nodes } };
}

const MAIN = packagePath('dist/main.js');

function flagsOf(index: number, seeds: readonly number[], config: Config): string[] {
  const { cluster, api, servers, storage } = config;
  /** Port 0 selects a free port, so it is not shifted. */
  const shifted = (port: number): number => (port === 0 ? 0 : port + index * PORT_STEP);
  const flags = [
    `node.id=node-${index + 1}`,
    `cluster.port=${shifted(cluster.port)}`,
    `cluster.seeds=${seeds.map((seed) => `127.0.0.1:${cluster.port + seed * PORT_STEP}`).join(',')}`,
    `api.port=${shifted(api.port)}`,
    `api.grpcPort=${shifted(api.grpcPort)}`,
    `api.redisPort=${shifted(api.redisPort)}`,
    ...servers.flatMap(({ port }, k) => [`servers.${k}.bind=127.0.0.1`, `servers.${k}.port=${shifted(port)}`]),
    'drainSeconds=1',
    // The demo reports node exits itself, and other events are visible in the console.
    'logging.level=error',
    'logging.format=pretty',
  ];
  // A node would otherwise form its own cluster if its seed starts slowly.
  if (seeds.length > 0) flags.push('cluster.bootstrap=never');
  if (storage.directory !== '')
    flags.push(
      `storage.directory=${join(storage.directory, `node-${index + 1}`)}`,
      `storage.bootstrap=${storage.bootstrap}`,
    );
  return flags.flatMap((flag) => ['--set', flag]);
}

/** `centrifugeIndex` is the index of a listener that serves Centrifugo clients, or -1. */
function instructions(
  nodes: readonly Report['addresses'][],
  pids: readonly (number | undefined)[],
  centrifugeIndex: number,
): string {
  const first = nodes[0];
  const last = nodes[nodes.length - 1];
  const clients = nodes.map(
    (node, i) =>
      `  ${node.id}  PID ${pids[i]}  clients ws://${node.clients[0]}  API http://${node.api}  gRPC ${node.grpc || 'off'}  Redis ${node.redis || 'off'}`,
  );
  return `
${nodes.length === 1 ? '1 node is' : `${nodes.length} nodes are`} ready:
${clients.join('\n')}

Console: http://${first.api}/

Connect a client, type the second line at its prompt to subscribe, then publish from another terminal:
  npx lumesh connect ws://${first.clients[0]}
  {"op":"subscribe","channel":"user:1001"}
  curl -X POST http://${last.api}/v2/publish -H 'content-type: application/json' -d '{"channel":"user:1001","data":"Hello,World!"}'
${browserInstructions(nodes, centrifugeIndex)}
Press Ctrl-C to stop all nodes.`;
}

/** Describes a page that subscribes to a channel and fails over between the nodes, if a listener can serve it. */
function browserInstructions(nodes: readonly Report['addresses'][], listener: number): string {
  const ports = nodes.map(({ clients }) => clients[listener]?.split(':').at(-1));
  if (ports.includes(undefined)) return '';
  return `
To try a browser client, save this as news.html, open it, and publish {"channel":"news","data":"Hello"}.
If you kill a node by its PID, the page reconnects to another one.
<script src="http://${nodes[0].api}/centrifuge.js"></script>
<script>
  (function follow([port, ...others]) {
    const node = new Centrifuge(\`ws://127.0.0.1:\${port}/connection/websocket\`);
    const next = () => { node.disconnect(); follow([...others, port]); };
    node.on('connecting', ({ code }) => code && next()).on('error', next).connect();
    node.newSubscription('news').on('publication', ({ data }) => document.body.append(data, document.createElement('hr'))).subscribe();
  })([${ports.join(', ')}]);
</script>
`;
}
