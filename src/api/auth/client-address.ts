/**
 * Determines the address of an API client. A trusted proxy can report it with the PROXY protocol or in forwarding
 * headers; otherwise it is the socket's remote address.
 */
import type { Socket } from 'node:net';
import { type Endpoint, endpointText, remoteEndpoint } from '../../net/address.js';
import { awaitProxyHeader } from '../../net/proxy-protocol.js';
import { type ForwardingHeaders, TrustedProxies } from '../../net/trusted-proxies.js';

export class ClientAddressResolver {
  private readonly proxies: TrustedProxies;
  /** Client addresses from PROXY headers, keyed by the proxy's endpoint. */
  private readonly announced = new Map<string, Endpoint>();

  /** `broken` is called when a trusted proxy sends an invalid PROXY header. */
  constructor(
    trusted: readonly string[],
    private readonly broken: (proxy: Endpoint, header: string) => void,
  ) {
    this.proxies = new TrustedProxies(trusted);
  }

  /**
   * Calls `taken` with the client's address. For a trusted proxy it first waits for a PROXY header, and then leaves the
   * socket paused with any following bytes buffered.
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
      (reason) => this.broken(proxy, reason),
    );
  }

  private announce(proxy: Endpoint, client: Endpoint, socket: Socket): void {
    const key = endpointText(proxy);
    this.announced.set(key, client);
    socket.once('close', () => this.announced.delete(key));
  }

  /** Returns the client address of a request. Calls `headers` only if trusted proxies are configured. */
  of(peer: Endpoint, headers: () => ForwardingHeaders): string {
    if (this.proxies.none) return peer.ip;
    const client = this.announced.get(endpointText(peer)) ?? peer;
    return this.proxies.clientOf(client, headers()).ip;
  }
}

function ignore(): void {
  // A 'close' event always follows.
}
