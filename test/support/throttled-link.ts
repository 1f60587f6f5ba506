/**
 * A TCP proxy that passes the server's output at a fixed rate. Like a mobile network or a reverse proxy, it accepts any
 * amount at once, so the server's send buffer shows no backpressure.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

const PACKET_BYTES = 1400;

export class ThrottledLink {
  address = '';
  connections = 0;
  deliveredBytes = 0;
  /** New connections fail while this is true. */
  isDown = false;
  /** The largest number of bytes behind which a reply would have had to wait. */
  maxQueuedBytes = 0;
  private readonly packets: { to: Socket; data: Buffer | null; arrivesAt: number }[] = [];
  private queuedBytes = 0;
  private busyUntil = 0;
  private timer: NodeJS.Timeout | undefined;
  private readonly sockets = new Set<Socket>();

  private constructor(
    public kilobits: number,
    private readonly roundTripMs: number,
  ) {}

  static async open(t: { teardown(fn: () => void): void }, target: string, kilobits: number, roundTripMs = 0) {
    const link = new ThrottledLink(kilobits, roundTripMs);
    const server = createServer({ noDelay: true }, (client) => link.forward(client, Number(target.split(':').at(-1))));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    link.address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    t.teardown(() => {
      server.close();
      link.packets.length = 0;
      clearTimeout(link.timer);
      for (const socket of link.sockets) socket.removeAllListeners('close').destroy();
    });
    return link;
  }

  /** Stops forwarding for the current connections. Neither side is notified, even when the other one closes. */
  lose(): void {
    clearTimeout(this.timer);
    this.packets.length = this.queuedBytes = this.busyUntil = 0;
    for (const socket of this.sockets) socket.unpipe().removeAllListeners('close').removeAllListeners('data').resume();
  }

  /** Like `lose`, but the clients notice, as they do when a phone changes networks. */
  reset(): void {
    this.lose();
    for (const socket of this.sockets) if (this.address.endsWith(`:${socket.localPort}`)) socket.destroy();
  }

  private forward(client: Socket, port: number): void {
    if (this.isDown) return void client.destroy();
    const server = connect({ port, host: '127.0.0.1', noDelay: true });
    this.connections++;
    for (const socket of [client, server]) this.sockets.add(socket.on('error', () => {}));
    client.on('close', () => server.destroy()).pipe(server);
    server.on('close', () => this.enqueue(client, null));
    server.on('data', (data: Buffer) => {
      for (let at = 0; at < data.length; at += PACKET_BYTES) this.enqueue(client, data.subarray(at, at + PACKET_BYTES));
    });
  }

  /** Null closes the connection. */
  private enqueue(to: Socket, data: Buffer | null): void {
    const bytes = data?.length ?? 0;
    this.busyUntil = Math.max(this.busyUntil, performance.now()) + (8 * bytes) / this.kilobits;
    this.queuedBytes += bytes;
    this.maxQueuedBytes = Math.max(this.maxQueuedBytes, this.queuedBytes);
    if (this.packets.push({ to, data, arrivesAt: this.busyUntil + this.roundTripMs }) === 1) this.deliver();
  }

  private deliver(): void {
    const { packets } = this;
    while (packets.length > 0 && packets[0].arrivesAt <= performance.now()) {
      const { to, data } = packets.shift()!;
      this.queuedBytes -= data?.length ?? 0;
      this.deliveredBytes += data?.length ?? 0;
      if (data === null) to.end();
      else to.write(data);
    }
    if (packets.length > 0) this.timer = setTimeout(() => this.deliver(), packets[0].arrivesAt - performance.now());
  }
}
