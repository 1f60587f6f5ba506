/**
 * The end of an event-loop turn: what was decided in it leaves, in the order in which it must be heard. A new view is
 * announced before the acknowledgement of somebody else's, acknowledgements before what they allow.
 * Counts leave one turn later, when the sockets have been written: sent before, they wake the publisher's node while this one
 * still writes, and on a busy machine the clients wait for both.
 */

import type { Membership } from '../membership/membership.js';
import type { Peer } from '../peers/peer.js';
import type { ViewAnnouncer } from '../peers/view-announcer.js';
import type { Clock } from '../ports.js';
import type { Directory } from '../routing/directory.js';

export class FlushScheduler {
  private awake: Peer[] = [];
  /** Peers that counts are owed to. */
  private delivered: Peer[] = [];
  private ending = false;
  private checking = false;
  private gathering = false;

  constructor(
    private readonly clock: Clock,
    private readonly membership: Pick<Membership, 'reportNow'>,
    private readonly announcer: Pick<ViewAnnouncer, 'acknowledge'>,
    private readonly directory: Pick<Directory, 'takeAcks'>,
    /** Looks at what waits for this node to be settled: the gate, subscribes, a leave. */
    private readonly check: () => void,
    /** Hands over what was held back so that it leaves together. */
    private readonly gather: () => void,
  ) {}

  /** That peer has something to be sent. */
  wake(peer: Peer): void {
    if (peer.due.awake) return;
    peer.due.awake = true;
    this.awake.push(peer);
    this.endSoon();
  }

  /** Messages of that peer were delivered here. */
  countSoon(peer: Peer): void {
    if (peer.due.counts) return;
    peer.due.counts = true;
    if (this.delivered.push(peer) === 1) this.clock.defer(this.nextTurn);
  }

  private readonly nextTurn = (): void => this.clock.defer(this.sendCounts);
  private readonly sendCounts = (): void => {
    const { delivered } = this;
    this.delivered = [];
    for (const peer of delivered) {
      peer.due.counts = false;
      peer.due.awake = true;
    }
    this.flushAll(delivered);
  };

  /** That peer said goodbye. */
  answerGoodbye(peer: Peer): void {
    peer.due.goodbye = true;
    this.wake(peer);
  }

  checkSoon(): void {
    this.checking = true;
    this.endSoon();
  }

  gatherSoon(): void {
    this.gathering = true;
    this.endSoon();
  }

  private endSoon(): void {
    if (this.ending) return;
    this.ending = true;
    this.clock.defer(() => this.end());
  }

  end(): void {
    this.ending = false;
    this.membership.reportNow();
    this.announcer.acknowledge();
    if (this.checking) {
      this.checking = false;
      this.check();
    }
    if (this.gathering) {
      this.gathering = false;
      this.gather();
    }
    const { awake } = this;
    this.awake = [];
    this.flushAll(awake);
  }

  private flushAll(peers: readonly Peer[]): void {
    const now = this.clock.now();
    for (const peer of peers) {
      if (peer.session !== null) this.flush(peer, now);
      // Only now: what its flush adds leaves with it and needs no turn of its own.
      peer.due.awake = false;
    }
  }

  /** Nothing comes after this turn. */
  last(): void {
    this.end();
    this.sendCounts();
  }

  private flush(peer: Peer, now: number): void {
    if (peer.due.goodbye) {
      peer.due.goodbye = false;
      peer.outbox.sendControl({ kind: 'goodbyeAck', lastSent: peer.outbox.lastSeq });
    }
    const runs = this.directory.takeAcks(peer);
    if (runs.length > 0) peer.outbox.sendControl({ kind: 'registerAck', runs });
    // While the lane is full, counts go on gathering in one frame.
    const counts = peer.outbox.takesData && !peer.due.counts ? peer.inbox.takeCounts() : null;
    if (counts !== null) peer.outbox.sendUnsequenced(counts);
    peer.outbox.flush(peer.session!.link, now);
  }
}
