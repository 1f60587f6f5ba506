/** A runtime's WebSocket, with the operations that the standard interface lacks. */

export interface Link {
  readonly webSocket: WebSocket;
  /** True if the process cannot exit while the socket is open. */
  readonly blocksExit: boolean;
  /** The HTTP status with which the upgrade was refused, if the runtime reports it. */
  refusalStatus?(): number | undefined;
  send(text: string): void;
  /** Releases the socket without waiting for the node, if the runtime can. */
  destroy(): void;
}

/** Server runtimes accept options in place of the list of subprotocols. `url` is an HTTP address. */
export const createWebSocket = (url: URL, options: object): WebSocket =>
  new WebSocket(url.href.replace(/^http/, 'ws'), options as never);
