/**
 * `start --workers N`: runs N nodes that share the client ports. The supervisor distributes API connections, replaces
 * workers that exit or hang, relays messages between workers and shuts them down together. It does not read client
 * traffic.
 *
 * A worker starts only when a ready worker exists for it to join. If none does, one worker starts and the rest wait, so
 * the machine never forms two clusters.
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
/** Interval between heartbeat checks. */
const LOOK_MS = 1000;
/** Restart delay for a worker that failed because its configuration or a script is invalid. */
const MENDED_MS = 5000;

export interface Started {
  readonly config?: string;
  readonly set: readonly string[];
  readonly workers: number;
}

/** Runs until all workers have exited. Throws if a worker cannot start or crashes repeatedly. */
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

  /** Starts a graceful shutdown of all workers. Later calls have no effect. */
  leave(): void {
    if (this.leaving) return;
    this.leaving = true;
    this.log.info('shutting down all workers', {});
    for (const place of this.places) {
      clearTimeout(place.timer);
      if (place.child === null) place.state = 'ended';
      else place.child.kill('SIGTERM');
    }
    this.endIfOver();
  }

  /**
   * Forwards SIGHUP. Skips workers that are still starting: the signal could kill them, and they read the new files
   * anyway.
   */
  reload(): void {
    for (const { child, said } of this.places) if (said !== null) child?.kill('SIGHUP');
  }

  endNow(): void {
    for (const { child } of this.places) child?.kill('SIGKILL');
  }

  /** Kills hung workers, which serve no clients, keep the machine from being ready and ignore shutdown requests. */
  private look(): void {
    for (const place of this.places) {
      place.looked();
      if (place.child === null || !(this.leaving ? place.isSilent : place.isStuck)) continue;
      this.log.error('killing a worker that stopped sending heartbeats', { node: place.nodeId });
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

  /**
   * Picks a worker round-robin. Workers that are joining, leaving or unresponsive are used only if there is no other.
   */
  private nextForApi(): ChildProcess | null {
    const taking = this.places.filter(({ said, child }) => said !== null && child?.connected);
    const able = taking.filter((place) => place.state === 'ready' && !place.said?.leaving && !place.isSilent);
    const from = able.length > 0 ? able : taking;
    return from.length === 0 ? null : from[this.turn++ % from.length].child;
  }

  /** Starts the waiting workers. The first worker must have been ready once, because it determines the shared ports. */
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
      // No exit event follows if the process could not be spawned.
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
    this.log.info('worker is ready', { node: addresses.id, pid: place.child?.pid });
    this.fill();
    if (!this.places.every(({ state }) => state === 'ready')) return;
    const { clients, api } = this.places[0].addresses as Report['addresses'];
    this.log.info(`${this.places.length} workers share ${clients.join(', ')} and ${api}`, { clients, api });
    if (!this.allReady && process.connected) process.send?.({ kind: 'ready', addresses: this.places[0].addresses });
    this.allReady = true;
  }

  private ended(place: WorkerSlot, how: string, code: number | null): void {
    const { nodeId } = place;
    // A signal that arrives before the handlers are installed, or after they are removed, terminates the worker. That
    // is a clean exit.
    const politely = code === 0 || how === 'SIGTERM' || how === 'SIGINT';
    place.ended(how);
    if (this.leaving) {
      place.state = 'ended';
      if (!politely) {
        this.log.error('worker exited abnormally', { node: nodeId, with: how });
        this.failure ??= new CommandError(EXIT.refused, `${nodeId} exited with ${how} during shutdown`);
      }
      this.endIfOver();
      return;
    }
    if (code === EXIT.usage && place.addresses === null) {
      this.fail(place, new CommandError(code, `${nodeId} failed to start; see its log for the cause`));
      return;
    }
    // Peers would reject a new process with this ID, so the machine could never become ready again.
    if (code === EXIT.replaced) {
      this.fail(
        place,
        new CommandError(code, `node ID ${nodeId} is in use by another process; see the worker's log for its address`),
      );
      return;
    }
    // An invalid configuration or script does not count as a crash. The other workers keep running until the files are
    // fixed.
    const restMs = code === EXIT.usage ? MENDED_MS : place.backoff.died(performance.now());
    if (restMs === null) {
      const text = `${nodeId} exited ${MAX_CRASHES} times in a row, most recently with ${how}; see its log for the cause`;
      this.fail(place, new CommandError(EXIT.refused, text));
      return;
    }
    this.log[code === 0 ? 'info' : 'error']('worker exited; restarting it', {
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

  /** Shuts down the remaining workers after an unrecoverable failure, and leaves any restart to the service manager. */
  private fail(place: WorkerSlot, failure: CommandError): void {
    this.log.error('supervisor is stopping after a worker failure', { why: failure.message });
    this.failure = failure;
    place.state = 'ended';
    this.leave();
  }

  private endIfOver(): void {
    if (this.places.every(({ state }) => state === 'ended')) this.end();
  }

  /** Sends each worker the list of ready workers and the reasons why others are not ready, if they changed. */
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
