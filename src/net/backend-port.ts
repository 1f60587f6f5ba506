/** A listening port for backends, whose backlog shrinks while connections arrive faster than the process accepts them. */
import cluster from 'node:cluster';
import { type AddressInfo, createServer, type Server, type ServerOpts, type Socket } from 'node:net';
import { setSharedInterval } from '../runtime/timers.js';
import { acceptQueueLength } from './accept-queue.js';
import { BacklogLimit } from './backlog-limit.js';
import { openServer } from './listen.js';

const SAMPLE_MS = 250;

export interface BackendPortOptions {
  readonly socketOptions: ServerOpts;
  accept(socket: Socket): void;
  /** Called four times per second while the backlog is reduced. */
  overloaded(): void;
}

export class BackendPort {
  private server: Server;
  private readonly limit = new BacklogLimit();
  private accepted = 0;
  /** The total time that the event loop had slept at the previous sample. */
  private idleMs = 0;
  private stopSampling = (): void => {};

  constructor(
    private readonly options: BackendPortOptions,
    private readonly readQueueLength = acceptQueueLength,
  ) {
    this.server = this.createServer();
  }

  /** Opens the port and returns its number, or throws a MeshError. */
  async open(bind: string, port: number): Promise<number> {
    const opened = await openServer(this.server, bind, port);
    // If an application embeds the node in a worker of node:cluster, the primary process owns the socket.
    if (cluster.isWorker) return opened;
    let sampledAt = performance.now();
    this.stopSampling = setSharedInterval(SAMPLE_MS, () => {
      const now = performance.now();
      this.sample(now - sampledAt);
      sampledAt = now;
    });
    return opened;
  }

  close(): void {
    this.stopSampling();
    this.server.close();
  }

  /** Adjusts the backlog. `ms` is the time since the previous call. */
  sample(ms: number): void {
    const [accepted, limit] = [this.accepted, this.limit];
    const before = limit.backlog;
    const idleMs = performance.nodeTiming.idleTime;
    // While connections wait, the event loop accepts one in every iteration and never sleeps. Otherwise, skip the read,
    // because gVisor lists all sockets for each one.
    const wasEmpty = accepted === 0 || idleMs > this.idleMs;
    const waiting = wasEmpty ? 0 : (this.readQueueLength(this.server.address() as AddressInfo) ?? 0);
    this.idleMs = idleMs;
    this.accepted = 0;
    limit.update({ ms, accepted, waiting });
    // A server cannot listen twice, but another one can take over its socket. The waiting connections stay queued.
    if (limit.backlog !== before) this.server = this.createServer().listen(this.server, limit.backlog);
    if (limit.isReduced) this.options.overloaded();
  }

  private createServer(): Server {
    return createServer(this.options.socketOptions, (socket) => {
      this.accepted++;
      this.options.accept(socket);
    });
  }
}
