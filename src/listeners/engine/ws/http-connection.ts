/** A connection of the ws engine that has not been upgraded, with its timeout. */

import type { Socket } from 'node:net';
import type { Cancel } from '../../../core/ports.js';
import { abortSocket } from '../../../net/abort-socket.js';
import type { Endpoint } from '../../../net/address.js';
import { setIoTimeout } from '../../../runtime/timers.js';
import type { InvalidRequest } from '../types.js';
import { parserRefusal } from './request.js';

/** The time that a client has to send a request's headers, to continue its body, or to read more of a response. */
const TIMEOUT_MS = 10_000;

export class HttpConnection {
  /** The response that has not ended yet. */
  pending: { aborted(): void } | null = null;
  /** The approximate size of the ended responses that the operating system has not accepted yet. */
  unsentBytes = 0;
  private cancelTimeout: Cancel | null = null;

  constructor(
    readonly socket: Socket,
    readonly peer: Endpoint,
    readonly proxied: Endpoint | null,
    readonly reportInvalid: (refusal: InvalidRequest) => void,
  ) {
    socket.on('error', this.failed).on('close', this.close);
    this.startTimeout();
  }

  startTimeout(): void {
    this.stopTimeout();
    if (!this.socket.destroyed) this.cancelTimeout = setIoTimeout(TIMEOUT_MS, () => this.abort());
  }

  stopTimeout(): void {
    this.cancelTimeout?.();
    this.cancelTimeout = null;
  }

  private readonly failed = (error: Error): void => {
    const refusal = parserRefusal(error);
    if (refusal !== null) this.reportInvalid(refusal);
    this.close();
  };

  readonly close = (): void => {
    const { pending } = this;
    this.pending = null;
    this.stopTimeout();
    this.socket.destroy();
    pending?.aborted();
  };

  /** Like `close`, but also frees the kernel's send buffer if the client has stalled. */
  abort(): void {
    abortSocket(this.socket);
    this.close();
  }

  /** Leaves the socket to a WebSocket. */
  detach(): void {
    this.stopTimeout();
    this.socket.off('error', this.failed).off('close', this.close).off('end', this.close);
  }
}
