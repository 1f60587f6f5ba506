/**
 * Sends a canary (a test frame that the receiver echoes) to each peer in turn. The echo proves that the peer's data
 * lane works. Readiness checks and `lumesh members` use the result.
 */

import type { Cancel, Clock } from '../ports.js';
import type { Peer } from './peer.js';
import type { PeerTable } from './peer-table.js';

/** The last canary that was echoed in a session. */
export interface Echo {
  /** The clock time of the echo, in ms. */
  readonly at: number;
  readonly roundTripMs: number;
}

export class Canaries {
  private lastId = 0;
  /** The canary in flight to each peer. */
  private readonly sent = new Map<Peer, { readonly id: number; readonly at: number }>();
  private readonly echoes = new Map<Peer, Echo>();
  private nextIndex = 0;
  stop: Cancel = () => {};

  constructor(
    private readonly peers: PeerTable,
    private readonly clock: Clock,
    private readonly intervalMs: number,
  ) {}

  /** Sends to one peer per interval, so that the cost does not grow with the mesh. */
  start(): void {
    this.stop = this.clock.after(this.intervalMs, () => {
      const { inView } = this.peers;
      if (inView.length > 0) this.send(inView[this.nextIndex++ % inView.length]);
      this.start();
    });
  }

  send(peer: Peer): void {
    if (peer.session === null) return;
    const id = ++this.lastId;
    this.sent.set(peer, { id, at: this.clock.now() });
    peer.sendQueue.sendUnsequenced({ kind: 'canary', id });
  }

  /** Returns null until the first echo of the current session. */
  lastEcho(peer: Peer): Echo | null {
    return this.echoes.get(peer) ?? null;
  }

  onEcho(peer: Peer, id: number): void {
    const canary = this.sent.get(peer);
    if (canary?.id !== id) return;
    this.sent.delete(peer);
    const now = this.clock.now();
    this.echoes.set(peer, { at: now, roundTripMs: now - canary.at });
  }

  sessionLost(peer: Peer): void {
    this.sent.delete(peer);
    this.echoes.delete(peer);
  }
}
