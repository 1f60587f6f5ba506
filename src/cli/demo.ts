/** `lumesh demo`, what `npm start` runs: several nodes on loopback as processes of their own, and what to try with them. */
import { type ChildProcess, fork } from 'node:child_process';
import { createInterface } from 'node:readline';
import { loadConfig } from '../config/load.js';
import type { Config } from '../config/schema.js';
import { packagePath } from '../runtime/package-path.js';
import { CommandError, EXIT } from './exit.js';
import { onSignals } from './signals.js';
import type { Report } from './supervisor/ipc-messages.js';

type Print = (text: string) => void;

/** Ports of node k are the default ones plus k times this (README.md "Try it"). */
const PORT_STEP = 10;

/** Runs until Ctrl-C; then all nodes leave politely. Settings of the environment hold for all nodes: LUMESH_API_PORT=7789 moves their ports. */
export async function demo(nodes: number, print: Print, file?: string): Promise<void> {
  if (nodes < 1 || nodes > 100) throw new CommandError(EXIT.usage, '--nodes must be 1 to 100');
  const { config } = loadConfig({ file, env: process.env });
  if (config.cluster.port === 0 && nodes > 1)
    throw new CommandError(EXIT.usage, 'cluster.port must not be 0: the nodes find each other by it');
  print(`starting ${nodes} nodes …`);
  const family = new Family(nodes, config, print, file === undefined ? [] : [file]);
  onSignals({ leave: () => family.leave(), endNow: () => family.leave('SIGKILL') });
  try {
    const reports = await family.begin();
    if (!family.leaving) print(whatToTry(reports.map((report) => report.addresses)));
  } catch (error) {
    const wanted = family.leaving;
    family.leave();
    await family.ended;
    if (!wanted) throw error;
  }
  const keys = createInterface({ input: process.stdin });
  keys.on('line', (line) => family.startAgain(Number(line.trim())));
  keys.on('close', () => family.goOnAlone());
  const failed = await family.ended;
  keys.close();
  process.stdin.pause();
  if (failed !== null) throw new CommandError(EXIT.refused, `a node ended with ${failed}`);
}

/** The nodes of the demo: each may end, and be started again. */
class Family {
  leaving = false;
  /** Nobody types any more, so nobody can ask for a node to be started again. */
  private alone = false;
  /** When all have left: how the first of them ended that did not end well; null when all did. */
  readonly ended: Promise<string | null>;
  private readonly nodes: (ChildProcess | null)[] = [];
  private failed: string | null = null;
  private over: (failed: string | null) => void = () => undefined;

  constructor(
    private readonly size: number,
    private readonly config: Config,
    private readonly print: Print,
    private readonly fileArguments: readonly string[],
  ) {
    this.ended = new Promise((resolve) => {
      this.over = resolve;
    });
  }

  /** Starts all; fails when one does not become ready. */
  begin(): Promise<Report[]> {
    return Promise.all(Array.from({ length: this.size }, (_, index) => this.launch(index, index === 0 ? [] : [0])));
  }

  leave(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): void {
    if (!this.leaving) this.print('leaving …');
    this.leaving = true;
    for (const node of this.nodes) node?.kill(signal);
    this.look();
  }

  /** For when the input has ended. */
  goOnAlone(): void {
    this.alone = true;
    this.look();
  }

  /** The node of that number, counted from 1, if it has ended. */
  startAgain(number: number): void {
    const index = number - 1;
    if (this.leaving || this.nodes[index] !== null) return;
    this.print(`starting node-${number} again …`);
    const others = this.nodes.flatMap((node, other) => (node === null ? [] : [other]));
    this.launch(index, others).then(
      () => this.print(`node-${number} is back.`),
      // That it ended is said already, and the reason is above.
      () => undefined,
    );
  }

  /** `seeds`: the nodes that it joins. Fulfilled when it is ready; rejected when it ended before. */
  private launch(index: number, seeds: readonly number[]): Promise<Report> {
    // A group of its own, so that Ctrl-C reaches only us and the nodes leave one after the other, politely.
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
        if (ready) this.lost(index, signal ?? `code ${code}`);
        reject(new CommandError(code ?? EXIT.refused, `node ${index + 1} did not start; the reason is above`));
        this.look();
      });
    });
  }

  /** Politely or not, it is no longer there. */
  private lost(index: number, how: string): void {
    if (how !== 'code 0' && (this.leaving || this.alone)) this.failed ??= how;
    if (this.leaving) return;
    const offer = this.alone ? '' : ` ${index + 1} and Enter starts it again.`;
    this.print(`node-${index + 1} ended (${how}).${offer}`);
  }

  private look(): void {
    if ((this.leaving || this.alone) && this.nodes.every((node) => node === null)) this.over(this.failed);
  }
}

const MAIN = packagePath('dist/main.js');

function flagsOf(index: number, seeds: readonly number[], config: Config): string[] {
  const { cluster, api, servers } = config;
  /** 0 is any free port, for each of the nodes. */
  const moved = (port: number): number => (port === 0 ? 0 : port + index * PORT_STEP);
  const flags = [
    `node.id=node-${index + 1}`,
    `cluster.port=${moved(cluster.port)}`,
    `cluster.seeds=${seeds.map((seed) => `127.0.0.1:${cluster.port + seed * PORT_STEP}`).join(',')}`,
    `api.port=${moved(api.port)}`,
    `api.grpcPort=${moved(api.grpcPort)}`,
    `api.redisPort=${moved(api.redisPort)}`,
    ...servers.flatMap(({ port }, k) => [`servers.${k}.bind=127.0.0.1`, `servers.${k}.port=${moved(port)}`]),
    'cluster.profile=local',
    'drainSeconds=1',
    // What ended, the demo says itself; everything else is in the console.
    'logging.level=error',
    'logging.format=pretty',
  ];
  return flags.flatMap((flag) => ['--set', flag]);
}

function whatToTry(nodes: readonly Report['addresses'][]): string {
  const first = nodes[0];
  const last = nodes[nodes.length - 1];
  const clients = nodes.map(
    (node) =>
      `  ${node.id}  clients ws://${node.clients[0]}  API http://${node.api}  gRPC ${node.grpc}  Redis ${node.redis}`,
  );
  return `
${nodes.length} nodes are ready:
${clients.join('\n')}

Console: http://${first.api}/

Try it (the second line goes into the first one's prompt):
  npx lumesh connect ws://${first.clients[0]}
  {"op":"subscribe","channel":"user:1001"}
  curl -X POST http://${last.api}/v1/mesh/publish -H 'content-type: application/json' -d '{"c":"user:1001","d":"Hello,World!"}'

A page for a browser: put this into a file news.html, open it, and publish {"c":"news","d":"Hello"}. End a node: it goes on.
${pageOf(nodes)}

Ctrl-C ends all of them.`;
}

/** A page that follows a channel on whichever node is there. */
function pageOf(nodes: readonly Report['addresses'][]): string {
  const ports = nodes.map(({ clients }) => clients[1]?.split(':').at(-1));
  return `<script src="http://${nodes[0].api}/centrifuge.js"></script>
<script>
  (function follow([port, ...others]) {
    const node = new Centrifuge(\`ws://127.0.0.1:\${port}/connection/websocket\`);
    const next = () => { node.disconnect(); follow([...others, port]); };
    node.on('connecting', ({ code }) => code && next()).on('error', next).connect();
    node.newSubscription('news').on('publication', ({ data }) => document.body.append(data, document.createElement('hr'))).subscribe();
  })([${ports.join(', ')}]);
</script>`;
}
