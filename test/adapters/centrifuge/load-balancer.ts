/** A TCP proxy that gives a client one address while its node changes, like a load balancer. */

import type { AddressInfo } from 'node:net';
import { createConnection, createServer, type Socket } from 'node:net';

interface Clients {
  readonly addresses: { readonly clients: readonly string[] };
}

export async function startLoadBalancer(t: { teardown(fn: () => unknown): void }, first: Clients) {
  let target: string | null = first.addresses.clients[0];
  const sockets = new Set<Socket>();
  const cut = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  const server = createServer((client) => {
    const [host, port] = target?.split(':') ?? [];
    if (host === undefined) return void client.destroy();
    const upstream = createConnection(Number(port), host);
    for (const [one, other] of [
      [client, upstream],
      [upstream, client],
    ]) {
      sockets.add(one);
      one
        .on('error', () => undefined)
        .on('close', () => {
          sockets.delete(one);
          other.destroy();
        });
      one.pipe(other);
    }
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => {
    cut();
    server.close();
  });
  return {
    url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}/connection/websocket`,
    /** Closes all connections and refuses new ones. */
    block(): void {
      target = null;
      cut();
    },
    /** Routes new connections to `node`. */
    routeTo(node: Clients): void {
      target = node.addresses.clients[0];
    },
  };
}
