/**
 * Where the API's clients are: the other side of a connection or, where that is a trusted proxy, whom it speaks for. A proxy of
 * connections says so with the PROXY protocol in front of everything else, one of requests in their headers.
 */
import type { Socket } from 'node:net';
import { type Endpoint, endpointText, remoteEndpoint } from '../../net/address.js';
import { awaitProxyHeader } from '../../net/proxy-protocol.js';
import { type ForwardingHeaders, TrustedProxies } from '../../net/trusted-proxies.js';

export class ClientAddressResolver {
  private readonly proxies: TrustedProxies;
  /** Whom open connections of proxies speak for, by the endpoint of the proxy. */
  private readonly announced = new Map<string, Endpoint>();

  /** `broken`: a trusted proxy sent a header that cannot be read. */
  constructor(
    trusted: readonly string[],
    private readonly broken: (proxy: Endpoint, header: string) => void,
  ) {
    this.proxies = new TrustedProxies(trusted);
  }

  /**
   * Calls `taken` with the client of a new connection: at once, or when a trusted proxy has said whom it speaks for. The socket is
   * paused then, with bytes that were read already.
   */
  accept(socket: Socket, taken: (client: Endpoint) => void): void {
    const proxy = remoteEndpoint(socket);
    if (!this.proxies.trusts(proxy.ip)) return taken(proxy);
    socket.on('error', ignore);
    awaitProxyHeader(
      socket,
      (client) => {
        if (client !== null) this.announce(proxy, client, socket);
        taken(client ?? proxy);
      },
      (why) => this.broken(proxy, why),
    );
  }

  private announce(proxy: Endpoint, client: Endpoint, socket: Socket): void {
    const key = endpointText(proxy);
    this.announced.set(key, client);
    socket.once('close', () => this.announced.delete(key));
  }

  /** The client's address of a request on a connection. `headers` are looked at only where they may say something. */
  of(peer: Endpoint, headers: () => ForwardingHeaders): string {
    if (this.proxies.none) return peer.ip;
    const client = this.announced.get(endpointText(peer)) ?? peer;
    return this.proxies.clientOf(client, headers()).ip;
  }
}

function ignore(): void {
  // 'close' follows.
}
