/**
 * Determines the address of an API client. A trusted proxy can report it with the PROXY protocol or in forwarding
 * headers; otherwise it is the socket's remote address.
 */
import type { Socket } from 'node:net';
import type { LogFields } from '../../core/ports.js';
import { type Endpoint, endpointText, remoteEndpoint } from '../../net/address.js';
import { awaitProxyHeader } from '../../net/proxy-protocol.js';
import { type ForwardingHeaders, TrustedProxies } from '../../net/trusted-proxies.js';
import { isOutOfDescriptors } from '../../runtime/file-descriptors.js';

export class ClientAddressResolver {
  private readonly proxies: TrustedProxies;
  /** Client addresses from PROXY headers, keyed by the proxy's endpoint. */
  private readonly announced = new Map<string, Endpoint>();

  /** `refused` is called with a drop reason for each connection that is closed instead of accepted. */
  constructor(
    trusted: readonly string[],
    private readonly refused: (reason: 'proxy_header' | 'no_descriptors', fields: LogFields) => void,
  ) {
    this.proxies = new TrustedProxies(trusted);
  }

  /**
   * Calls `taken` with the client's address. For a trusted proxy it first waits for a PROXY header, and then leaves the
   * socket paused with any following bytes buffered. Closes the socket instead if file descriptors are running out.
   */
  accept(socket: Socket, taken: (client: Endpoint) => void): void {
    const proxy = remoteEndpoint(socket);
    if (isOutOfDescriptors('api')) {
      socket.destroy();
      return this.refused('no_descriptors', { address: proxy.ip });
    }
    if (!this.proxies.trusts(proxy.ip)) return taken(proxy);
    socket.on('error', ignore);
    awaitProxyHeader(
      socket,
      (client) => {
        if (client !== null) this.announce(proxy, client, socket);
        taken(client ?? proxy);
      },
      (header) => this.refused('proxy_header', { address: proxy.ip, header }),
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
