/**
 * A fault-injecting TCP proxy in front of one node's cluster port. It can delay, cut, reset or block all
 * connections or those of one dialer. Either node of a pair may dial, so a fault between two nodes involves both
 * proxies (cluster.ts). Blocking stops reading, so the sender's TCP window fills as it would on a real network.
 */
import { createConnection, createServer, type Server, type Socket } from 'node:net';

export type Direction = 'in' | 'out';

/** Maps a connection's source port to the ID of the dialing node, or to null if it is unknown. */
export type Dialers = (port: number) => string | null;

interface Pair {
  readonly dialer: string | null;
  readonly client: Socket;
  readonly target: Socket;
}

/** The set of dialers that a fault applies to. */
class DialerSet {
  private readonly names = new Set<string>();
  private all = false;

  /** Adds one dialer, or all dialers (including unknown ones) if no name is given. */
  add(name?: string): void {
    if (name === undefined) this.all = true;
    else this.names.add(name);
  }
  has(name: string | null): boolean {
    return this.all || (name !== null && this.names.has(name));
  }
  clear(): void {
    this.all = false;
    this.names.clear();
  }
}

/** Runs actions in order, each after its delay. */
class DelayLine {
  private readonly waiting: { dueAt: number; action: () => void }[] = [];

  add(delayMs: number, action: () => void): void {
    this.waiting.push({ dueAt: performance.now() + delayMs, action });
    if (this.waiting.length === 1) this.runDue();
  }

  private runDue(): void {
    const { waiting } = this;
    while (waiting.length > 0 && waiting[0].dueAt <= performance.now()) waiting.shift()!.action();
    if (waiting.length > 0) setTimeout(() => this.runDue(), Math.max(0, waiting[0].dueAt - performance.now()));
  }
}

export class FaultProxy {
  private roundTripMs = 0;
  private readonly roundTripMsByDialer = new Map<string | null, number>();
  private readonly pairs = new Set<Pair>();
  private readonly blocked = { in: new DialerSet(), out: new DialerSet() };
  private readonly refused = new DialerSet();
  private readonly server: Server;

  constructor(
    private readonly port: number,
    private readonly targetPort: number,
    private readonly dialers: Dialers = () => null,
    /** If true, peers dial the node directly and no faults can be injected. */
    private readonly aside = false,
  ) {
    this.server = createServer({ pauseOnConnect: true }, (client) => this.connected(client));
  }

  /** The host:port that the node advertises. */
  get address(): string {
    return `127.0.0.1:${this.aside ? this.targetPort : this.port}`;
  }

  /** Starts listening. A closed proxy can be opened again. */
  open(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.server.once('error', reject);
      this.server.listen(this.port, '127.0.0.1', () => {
        this.server.off('error', reject);
        resolve();
      });
    });
  }

  /** Number of open connections. */
  get size(): number {
    return this.pairs.size;
  }

  /** Adds half of the round trip to each direction of current and new connections. `heal` does not remove the delay. */
  delay(roundTripMs: number, dialer?: string): void {
    if (dialer === undefined) this.roundTripMs = roundTripMs;
    else this.roundTripMsByDialer.set(dialer, roundTripMs);
  }

  /** Blocks one direction of current and new connections: `in` is towards the node and `out` is from it. */
  block(direction: Direction, dialer?: string): void {
    this.blocked[direction].add(dialer);
    for (const pair of this.pairs) this.flow(pair);
  }

  /** Resets current connections and refuses new ones. */
  cut(dialer?: string): void {
    this.refused.add(dialer);
    for (const pair of this.pairs) if (this.refused.has(pair.dialer)) this.end(pair);
  }

  /** Resets current connections but accepts new ones. */
  reset(): void {
    for (const pair of this.pairs) this.end(pair);
  }

  /** Removes all faults. Blocked connections resume without losing data. */
  heal(): void {
    for (const some of [this.refused, this.blocked.in, this.blocked.out]) some.clear();
    for (const pair of this.pairs) this.flow(pair);
  }

  /** Resets all connections and stops listening. */
  async close(): Promise<void> {
    this.reset();
    await new Promise<void>((resolve) => this.server.close(() => resolve()));
  }

  private connected(client: Socket): void {
    const dialer = this.dialers(client.remotePort ?? 0);
    if (this.refused.has(dialer)) {
      client.on('error', () => {});
      client.resetAndDestroy();
      return;
    }
    const target = createConnection(this.targetPort, '127.0.0.1');
    const pair = { dialer, client, target };
    this.pairs.add(pair);
    for (const [from, to] of [
      [client, target],
      [target, client],
    ]) {
      from.setNoDelay(true);
      const line = new DelayLine();
      const later = (action: () => void) =>
        line.add((this.roundTripMsByDialer.get(dialer) ?? this.roundTripMs) / 2, action);
      from.on('data', (bytes) =>
        later(() => {
          if (to.writable && !to.write(bytes)) from.pause();
        }),
      );
      to.on('drain', () => this.flow(pair));
      from.on('end', () => later(() => to.end()));
      from.on('error', () => later(() => this.end(pair)));
      from.on('close', () => {
        if (client.destroyed && target.destroyed) this.pairs.delete(pair);
      });
    }
    target.once('connect', () => this.flow(pair));
  }

  private flow({ dialer, client, target }: Pair): void {
    if (this.blocked.in.has(dialer) || target.connecting) client.pause();
    else client.resume();
    if (this.blocked.out.has(dialer)) target.pause();
    else target.resume();
  }

  private end(pair: Pair): void {
    this.pairs.delete(pair);
    for (const socket of [pair.client, pair.target]) abort(socket);
  }
}

/**
 * Resets the socket if possible. Resetting a socket that is already ending leaks its handle, and Node.js then hangs at
 * exit.
 */
function abort(socket: Socket): void {
  if (socket.destroyed) return;
  if (socket.writableEnded || socket.connecting) socket.destroy();
  else socket.resetAndDestroy();
}
