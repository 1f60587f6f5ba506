/**
 * `start --workers N`: starts N nodes that share the client ports, hands them the connections of the API port, replaces those that
 * die or stand still, passes on what they say to each other, and ends them together. It reads no traffic itself. A node is started once
 * another one is up that it can join; where none is, one begins and the others wait for it, so that the machine never holds two meshes.
 */
import { type ChildProcess, fork } from 'node:child_process';
import type { Config } from '../../config/schema.js';
import { MeshError } from '../../errors.js';
import { openSharedPort, type SharedPort } from '../../node/workers/shared-port.js';
import { createLog, type NodeLog } from '../../observability/log.js';
import { packagePath } from '../../runtime/package-path.js';
import { CommandError, EXIT } from '../exit.js';
import { onHangup, onSignals, requestShutdown } from '../signals.js';
import { MAX_CRASHES } from './backoff.js';
import { flagsOf } from './flags.js';
import { type Report, SHARING, type WorkerMessage } from './ipc-messages.js';
import { WorkerSlot } from './worker-slot.js';

const MAIN = packagePath('dist/main.js');
/** How often it is looked who has fallen silent. */
const LOOK_MS = 1000;
/** How soon a node is started again that cannot start with the files as they are now. */
const MENDED_MS = 5000;

export interface Started {
  readonly config?: string;
  readonly set: readonly string[];
  readonly workers: number;
}

/** Runs until all nodes have ended; fails when one cannot start, or dies again and again. */
export async function supervise(options: Started, config: Config): Promise<void> {
  const log = createLog(config.logging, { supervisor: true });
  const supervisor = new Supervisor(options, config, log);
  onSignals({
    leave: () => supervisor.leave(),
    endNow: () => {
      supervisor.endNow();
      process.exit(EXIT.refused);
    },
  });
  process.on('disconnect', requestShutdown);
  onHangup(() => supervisor.reload());
  try {
    await supervisor.run();
  } finally {
    process.off('disconnect', requestShutdown);
    if (process.connected) process.disconnect();
  }
}

class Supervisor {
  private readonly places: readonly WorkerSlot[];
  private leaving = false;
  private failure: CommandError | null = null;
  private allReady = false;
  private api: SharedPort | null = null;
  private end: () => void = () => undefined;

  private turn = 0;

  constructor(
    private readonly options: Started,
    private readonly config: Config,
    private readonly log: NodeLog,
  ) {
    const name = (i: number) => (i === 1 ? config.node.id || 'node 1' : `${config.node.id || 'node'}.${i}`);
    this.places = Array.from({ length: options.workers }, (_, i) => new WorkerSlot(i + 1, name(i + 1)));
  }

  async run(): Promise<void> {
    const ended = new Promise<void>((resolve) => {
      this.end = resolve;
    });
    this.api = await this.openApi();
    const timer = setInterval(() => this.look(), LOOK_MS);
    this.fill();
    await ended;
    clearInterval(timer);
    this.api.close();
    if (this.failure !== null) throw this.failure;
  }

  /** All leave politely, once. */
  leave(): void {
    if (this.leaving) return;
    this.leaving = true;
    this.log.info('all nodes of this machine leave', {});
    for (const place of this.places) {
      clearTimeout(place.timer);
      if (place.child === null) place.state = 'ended';
      else place.child.kill('SIGTERM');
    }
    this.endIfOver();
  }

  /** Whoever does not listen yet would end, and reads the changed files anyway. */
  reload(): void {
    for (const { child, said } of this.places) if (said !== null) child?.kill('SIGHUP');
  }

  endNow(): void {
    for (const { child } of this.places) child?.kill('SIGKILL');
  }

  /** A process that stands still serves nobody, keeps the machine from being ready, and hears no wish to leave. */
  private look(): void {
    for (const place of this.places) {
      place.looked();
      if (place.child === null || !(this.leaving ? place.isSilent : place.isStuck)) continue;
      this.log.error('a node gives no sign of life and is killed', { node: place.nodeId });
      place.child.kill('SIGKILL');
    }
    this.tellAll();
  }

  private async openApi(): Promise<SharedPort> {
    const { bind, port } = this.config.api;
    try {
      return await openSharedPort(bind, port, () => this.nextForApi());
    } catch (error) {
      if (error instanceof MeshError) throw new CommandError(EXIT.usage, error.message);
      throw error;
    }
  }

  /** By turns, those that are joining, leave or do not answer only when there is nobody else. */
  private nextForApi(): ChildProcess | null {
    const taking = this.places.filter(({ said, child }) => said !== null && child?.connected);
    const able = taking.filter((place) => place.state === 'ready' && !place.said?.leaving && !place.isSilent);
    const from = able.length > 0 ? able : taking;
    return from.length === 0 ? null : from[this.turn++ % from.length].child;
  }

  /** Starts those that wait and may. The first must have been ready once: it has the ports that the others share. */
  private fill(): void {
    const [first] = this.places;
    for (const place of this.places) {
      if (this.leaving || place.state !== 'waiting' || (place !== first && first.addresses === null)) continue;
      const canJoin = this.places.some(({ state }) => state === 'ready');
      if (canJoin || !this.places.some(({ state }) => state === 'starting')) this.launch(place);
    }
  }

  private launch(place: WorkerSlot): void {
    const { config, set } = this.options;
    const flags = [...set, ...flagsOf(place, this.places, this.config, this.api?.port ?? 0)].flatMap((flag) => [
      '--set',
      flag,
    ]);
    const file = config ? ['--config', config] : [];
    const child = fork(MAIN, ['start', ...file, ...flags], {
      env: { ...process.env, [SHARING]: String(this.places.length) },
    });
    place.started(child);
    child.on('message', (message) => this.heard(place, child, message as WorkerMessage));
    child.once('exit', (code, signal) => this.ended(place, signal ?? `code ${code}`, code));
    child.once('error', (error) => {
      // Where it could not even be made there is no exit.
      if (child.pid === undefined) this.ended(place, error.message, null);
    });
  }

  private heard(place: WorkerSlot, child: ChildProcess, said: WorkerMessage): void {
    if (place.child !== child) return;
    if (said.kind === 'to') {
      const to = this.places.find(({ key, child }) => key === said.to && child !== null);
      to?.tell({ kind: 'from', from: place.key, op: said.op, body: said.body });
      return;
    }
    if (said.kind === 'ready') this.ready(place, said);
    else place.heard(said);
    this.tellAll();
  }

  private ready(place: WorkerSlot, { addresses }: Report): void {
    place.state = 'ready';
    place.addresses = addresses;
    place.backoff.ready(performance.now());
    this.log.info('a node is ready', { node: addresses.id, pid: place.child?.pid });
    this.fill();
    if (!this.places.every(({ state }) => state === 'ready')) return;
    const { clients, api } = this.places[0].addresses as Report['addresses'];
    this.log.info(`${this.places.length} nodes share ${clients.join(', ')} and ${api}`, { clients, api });
    if (!this.allReady && process.connected) process.send?.({ kind: 'ready', addresses: this.places[0].addresses });
    this.allReady = true;
  }

  private ended(place: WorkerSlot, how: string, code: number | null): void {
    const { nodeId } = place;
    // A process that was asked before it could listen, or when it had left and listened no more, is ended by the signal itself.
    const politely = code === 0 || how === 'SIGTERM' || how === 'SIGINT';
    place.ended(how);
    if (this.leaving) {
      place.state = 'ended';
      if (!politely) {
        this.log.error('a node ended badly', { node: nodeId, with: how });
        this.failure ??= new CommandError(EXIT.refused, `${nodeId} ended with ${how} while it left`);
      }
      this.endIfOver();
      return;
    }
    if (code === EXIT.usage && place.addresses === null) {
      this.fail(place, new CommandError(code, `${nodeId} did not start; its log says why`));
      return;
    }
    // The others refuse a new process of that name, so the machine would never be ready again.
    if (code === EXIT.replaced) {
      this.fail(place, new CommandError(code, `the name ${nodeId} is taken by another process; its log says by which`));
      return;
    }
    // The others run with the files of before, and go on until somebody has mended them: a configuration, a script.
    const restMs = code === EXIT.usage ? MENDED_MS : place.backoff.died(performance.now());
    if (restMs === null) {
      const text = `${nodeId} ended ${MAX_CRASHES} times in a row, the last time with ${how}; its log may say why`;
      this.fail(place, new CommandError(EXIT.refused, text));
      return;
    }
    this.log[code === 0 ? 'info' : 'error']('a node ended and is started again', {
      node: nodeId,
      with: how,
      inMs: restMs,
    });
    place.state = 'resting';
    place.timer = setTimeout(() => {
      place.state = 'waiting';
      this.fill();
    }, restMs);
    this.fill();
    this.tellAll();
  }

  /** The machine cannot be kept as it was asked for: the others leave, and whoever started this decides. */
  private fail(place: WorkerSlot, failure: CommandError): void {
    this.log.error('the nodes of this machine end', { why: failure.message });
    this.failure = failure;
    place.state = 'ended';
    this.leave();
  }

  private endIfOver(): void {
    if (this.places.every(({ state }) => state === 'ended')) this.end();
  }

  /** Each node hears who the others are and why they are not ready, when that has changed. */
  private tellAll(): void {
    const up = this.places.filter(({ state }) => state === 'ready');
    const siblings = up.map(({ key, nodeId }) => ({ key, nodeId }));
    for (const place of this.places) {
      const others = this.places.filter((other) => other !== place);
      const reasons = others.flatMap((other) => other.problems());
      const machine = this.places[0].nodeId;
      place.tellOnce({ kind: 'siblings', machine, siblings, you: place.key, reasons });
    }
  }
}
