/**
 * Makes the TCP connects of a grpc-js channel abortable. Closing a channel does not end a pending connect. If the peer's
 * packets are dropped, its socket keeps the process alive until the kernel gives up, which takes two minutes on Linux.
 *
 * grpc-js passes each resolved address to `net.connect` as the options, so a resolver can add an AbortSignal to it.
 * test/peer-transport/grpc-internals.test.ts checks this for the pinned version.
 */
import { type ChannelOptions, experimental } from '@grpc/grpc-js';

const SCHEME = 'lumesh-peer';
const SIGNAL_OPTION = 'lumesh.connect_signal';

/** The target name and the options for the channels of one dial. */
export class AbortableTarget {
  readonly name: string;
  readonly options: ChannelOptions;
  private readonly controller = new AbortController();

  /** `address` is host:port. */
  constructor(address: string) {
    this.name = `${SCHEME}:${address}`;
    this.options = { [SIGNAL_OPTION]: this.controller.signal };
  }

  /**
   * Destroys the sockets of the channels. `net.connect` leaks a socket if its signal is already aborted. The credentials
   * must therefore refuse new connects first, and this waits for those that grpc-js is about to start in this turn.
   */
  abort(): void {
    setImmediate(() => this.controller.abort());
  }
}

class AbortableResolver implements experimental.Resolver {
  private readonly dns: experimental.Resolver;
  /** grpc-js can deliver a result after `destroy`, and the closed channel would then start to connect. */
  private isDestroyed = false;

  constructor(target: experimental.GrpcUri, listener: experimental.ResolverListener, options: ChannelOptions) {
    const signal: AbortSignal = options[SIGNAL_OPTION];
    const addSignal = ({ addresses }: experimental.Endpoint): experimental.Endpoint => ({
      addresses: addresses.map((address) => ({ ...address, signal })),
    });
    this.dns = experimental.createResolver(
      { ...target, scheme: 'dns' },
      (found, ...rest) =>
        this.isDestroyed || listener(found.ok ? { ok: true, value: found.value.map(addSignal) } : found, ...rest),
      options,
    );
  }

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path;
  }

  updateResolution(): void {
    this.dns.updateResolution();
  }

  destroy(): void {
    this.isDestroyed = true;
    this.dns.destroy();
  }
}

experimental.registerResolver(SCHEME, AbortableResolver);
