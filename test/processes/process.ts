/** Real nodes as processes of their own: `lumesh start`, as an operator runs it. */
import { type ChildProcess, fork } from 'node:child_process';
import { resolve as resolvePath } from 'node:path';
import { MAIN } from '../program.js';
import type { Breaker } from './breaker.js';
import type { Gap } from './findings.js';

/** What a node's log says of a gap. */
const GAP = 'messages may have been missed';

export interface Addresses {
  readonly id: string;
  readonly peers: string;
  readonly api: string;
  readonly grpc: string;
  readonly redis: string;
  readonly clients: readonly string[];
}

export interface MemberState {
  readonly nodeId: string;
  readonly state: string;
}

/** One node; it can be started, killed and started again under the same name and ports. */
export class NodeProcess {
  /** The entry point that the next `start` runs. Upgrade tests set it to another build. */
  program = MAIN;
  private child: ChildProcess | null = null;
  /** How its last life ended: fulfilled when all that it said is here. */
  private over: Promise<number | string> = Promise.resolve('not running');
  private current: Addresses | null = null;
  /** Log lines of all its lives, as the process wrote them. */
  readonly lines: string[] = [];
  /** When each of its lives began, and when it was told to end. */
  private readonly lives: { readonly from: number; to: number }[] = [];

  constructor(
    readonly id: string,
    private readonly flags: readonly string[],
    /** Its seeds where a start names none. */
    private readonly others: () => readonly string[],
    /** Stands before its port for peers, for as long as it runs; nobody dials it directly. */
    readonly breaker: Breaker,
  ) {}

  /** False from the moment that it is told to end. */
  get isRunning(): boolean {
    return this.child !== null;
  }

  /** It was ready, and nobody has told it to end. */
  get isUp(): boolean {
    return this.current !== null;
  }

  get addresses(): Addresses {
    if (this.current === null) throw new Error(`${this.id} is not ready`);
    return this.current;
  }

  /** Undefined while it does not run. */
  get pid(): number | undefined {
    return this.child?.pid;
  }

  /** Fulfilled when the node says that it is ready. */
  async start(seeds = this.others()): Promise<void> {
    await this.breaker.open();
    const flags = [...this.flags, `cluster.seeds=${seeds.join(',')}`];
    // As an operator's shell would: without the loaders and variables of the test runner.
    const options = { silent: true, execArgv: [], env: { PATH: process.env.PATH } };
    // A node prefers the scripts in its working directory, so each build runs in its own root.
    const cwd = resolvePath(this.program, '../..');
    const child = fork(this.program, ['start', ...flags.flatMap((flag) => ['--set', flag])], { ...options, cwd });
    this.child = child;
    this.over = new Promise((resolve) => child.once('close', (code, signal) => resolve(code ?? signal ?? 'unknown')));
    this.lives.push({ from: Date.now(), to: Number.POSITIVE_INFINITY });
    for (const stream of [child.stdout, child.stderr]) {
      let rest = '';
      stream?.on('data', (bytes: Buffer) => {
        const lines = (rest + bytes).split('\n');
        rest = lines.pop() ?? '';
        this.lines.push(...lines);
      });
    }
    const ready = new Promise<Addresses>((resolve) =>
      child.once('message', (report) => resolve((report as { addresses: Addresses }).addresses)),
    );
    const early = this.over.then((how) => {
      throw new Error(`${this.id} ended with ${how} before it was ready:\n${this.lines.slice(-20).join('\n')}`);
    });
    this.current = await Promise.race([ready, early]);
  }

  signal(name: NodeJS.Signals): void {
    this.child?.kill(name);
  }

  /** Ends it and waits until the process is gone; the exit code, or the signal's name. */
  async end(signal: NodeJS.Signals): Promise<number | string> {
    const { child } = this;
    const life = this.lives.at(-1);
    if (child !== null && life !== undefined) life.to = Date.now();
    this.child = null;
    this.current = null;
    child?.kill(signal);
    const how = await this.over;
    // From here on its peers find nobody, as they would without the breaker.
    await this.breaker.close();
    return how;
  }

  /** It ran at that time, on the machine's clock. */
  livedAt(time: number): boolean {
    return this.lives.some(({ from, to }) => from <= time && time <= to);
  }

  /** Lines of its log that have that text, in all its lives. */
  said(text: string): Record<string, string>[] {
    return this.lines.filter((line) => line.includes(text)).map((line) => JSON.parse(line) as Record<string, string>);
  }

  /** Waits until it has ended by itself; its exit code, or the signal's name. */
  exited(): Promise<number | string> {
    return this.over;
  }

  /** Gaps that it raised, in all its lives. */
  gaps(): Gap[] {
    return this.said(GAP).map(({ peer, channel, time }) => ({ node: this.id, peer, channel, at: Date.parse(time) }));
  }

  /** The members in its view, itself included. */
  async members(): Promise<string[]> {
    return (await this.view()).map(({ nodeId }) => nodeId).sort();
  }

  /** The state of a member in its view; undefined when it is none. */
  async stateOf(nodeId: string): Promise<string | undefined> {
    return (await this.view()).find((member) => member.nodeId === nodeId)?.state;
  }

  private async view(): Promise<MemberState[]> {
    const answer = await fetch(`http://${this.addresses.api}/v1/nodes`);
    return ((await answer.json()) as { r: MemberState[] }).r;
  }

  async isReady(): Promise<boolean> {
    return (await fetch(`http://${this.addresses.api}/readyz`)).status === 200;
  }
}
