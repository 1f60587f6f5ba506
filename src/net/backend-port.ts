/** A listening port for backends, whose backlog shrinks while connections arrive faster than the process accepts them. */
import cluster from 'node:cluster';
import { type AddressInfo, createServer, type Server, type ServerOpts, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { descriptorShares, isOutOfDescriptors } from '../runtime/file-descriptors.js';
import { setSharedInterval } from '../runtime/timers.js';
import { withTimeout } from '../runtime/with-timeout.js';
import { acceptQueueLength } from './accept-queue.js';
import { ConnectionGate, SAMPLE_MS } from './connection-gate.js';
import { openServer } from './listen.js';

/** The share of the clients' file descriptors that the held connections of one port may use. */
const HELD_DESCRIPTOR_SHARE = 1 / 4;
/** A TLS or HTTP/2 client sends its request only after a handshake, which begins when its connection starts. */
const HANDSHAKE_MS = 500;
/** A port is congested if a new connection would wait longer than this. */
const CONGESTED_WAIT_MS = 100;

export interface BackendPortOptions {
  readonly socketOptions: ServerOpts;
  /** Must read, pause or wrap the socket before it returns, because the socket may already be flowing. */
  accept(socket: Socket): void;
  /** Returns the number of further connections that `accept` would take. */
  room(): number;
  /** Called four times per second while the backlog is reduced, and for each held connection that is closed unread. */
  overloaded(): void;
  /** Called four times per second, with true if new connections have to wait until the process accepts them. */
  sampled?(isCongested: boolean): void;
}

export class BackendPort {
  private server: Server;
  private readonly gate = new ConnectionGate<Socket>({
    start: (socket) => this.start(socket),
    expire: (socket) => {
      socket.destroy();
      this.options.overloaded();
    },
    room: () => this.options.room(),
    canHold: (count) => count < HELD_DESCRIPTOR_SHARE * descriptorShares().clients && !isOutOfDescriptors('clients'),
    defer: setImmediate,
  });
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

  /**
   * Starts the held connections, holds no further ones, and waits up to `timeoutMs` until none is left. Call it before `close`,
   * which closes any that remain.
   */
  async flush(timeoutMs: number): Promise<void> {
    const wasHolding = this.gate.heldCount > 0;
    await withTimeout(timeoutMs, (done) => this.gate.flush(done));
    if (wasHolding) await sleep(HANDSHAKE_MS);
  }

  close(): void {
    this.stopSampling();
    this.server.close();
    this.gate.expireAll();
    this.options.sampled?.(false);
  }

  /** Adjusts the backlog. `ms` is the time since the previous call. */
  sample(ms: number): void {
    const { accepted, limit } = this.gate;
    const before = limit.backlog;
    const idleMs = performance.nodeTiming.idleTime;
    // While connections wait, the event loop accepts one in every iteration and never sleeps. Otherwise, skip the read,
    // because gVisor lists all sockets for each one.
    const wasEmpty = accepted === 0 || idleMs > this.idleMs;
    const waiting = wasEmpty ? 0 : (this.readQueueLength(this.server.address() as AddressInfo) ?? 0);
    this.idleMs = idleMs;
    this.gate.sample(ms, waiting);
    // A server cannot listen twice, but another one can take over its socket. The waiting connections stay queued.
    if (limit.backlog !== before) this.server = this.createServer().listen(this.server, limit.backlog);
    if (limit.isReduced) this.options.overloaded();
    this.options.sampled?.(waiting * ms > accepted * CONGESTED_WAIT_MS);
  }

  private createServer(): Server {
    // A paused socket leaves its input in the kernel, so a held request takes no memory in this process.
    const pauseOnConnect = this.gate.limit.isReduced;
    return createServer({ ...this.options.socketOptions, pauseOnConnect }, (socket) => this.gate.accept(socket));
  }

  private start(socket: Socket): void {
    // `resume` starts reading only in the next tick, when a TLS socket may already have taken over the handle.
    if (socket.isPaused()) socket.resume().read(0);
    this.options.accept(socket);
  }
}
