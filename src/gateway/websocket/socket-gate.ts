/**
 * Limits the sockets of a WebSocket listener from the moment they are accepted. A socket that sends nothing never becomes
 * a client, but it holds a file descriptor until uWebSockets.js times it out.
 */
import type { HttpResponse } from 'uWebSockets.js';
import { recordDrop } from '../../core/drop-reasons.js';
import type { Log, Meter } from '../../core/ports.js';
import { isOutOfDescriptors } from '../../runtime/file-descriptors.js';

/** Sockets beyond `maxConnections`, so that a full listener can still respond with status 503. */
const SPARE_SOCKETS = 128;
const SPARE_SHARE = 0.1;

export class SocketGate {
  private open = 0;

  constructor(
    private readonly maxConnections: number,
    private readonly port: () => number,
    private readonly reporter: { readonly log: Log; readonly meter: Meter },
  ) {}

  /** The app's filter. `change` is 1 for an accepted socket, and -1 for a closed one that was never upgraded. */
  filter(res: HttpResponse, change: number): void {
    this.open += change;
    if (change < 0) return;
    const isFull = this.open > this.maxConnections * (1 + SPARE_SHARE) + SPARE_SOCKETS;
    if (!isFull && !isOutOfDescriptors('clients')) return;
    recordDrop(this.reporter, isFull ? 'connection_limit' : 'no_descriptors', { port: this.port() });
    res.close();
  }

  webSocketClosed(): void {
    this.open--;
  }
}
