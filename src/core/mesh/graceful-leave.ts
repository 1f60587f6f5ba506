/**
 * Leaving politely (rule 18): role leaving → settled → own leases revoked → clients drained → interest withdrawn → goodbye,
 * answered by everybody with the last number it sent → all of that received and acknowledged → gone. Each step has an end
 * of its own, so that a node that does not answer cannot hold this one.
 */

import type { GoodbyeAck } from '../frames/index.js';
import type { History } from '../history/history.js';
import type { Deduplicator } from '../idempotency/deduplicator.js';
import type { KeyReplicas } from '../idempotency/key-replicas.js';
import type { Membership } from '../membership/membership.js';
import type { Peer } from '../peers/peer.js';
import type { PeerTable } from '../peers/peer-table.js';
import type { Ports } from '../ports.js';
import type { Presence } from '../presence/presence.js';
import type { Interests } from '../routing/interest.js';
import type { LeaseGrants } from '../routing/lease-grants.js';
import type { Lookups } from '../routing/lookup.js';

/** A step that waits: what for, in words, and whether it has come. */
interface Step {
  readonly what: string;
  readonly isDone: () => boolean;
  readonly next: () => void;
}

export interface LeaveParts {
  readonly membership: Membership;
  readonly peers: PeerTable;
  readonly interests: Interests;
  readonly leases: LeaseGrants;
  readonly lookups: Lookups;
  readonly history: History | null;
  readonly presence: Pick<Presence, 'corrections'> | null;
  readonly deduplicator: Pick<Deduplicator, 'queued'>;
  readonly keyReplicas: Pick<KeyReplicas, 'idle'>;
}

export class GracefulLeave {
  /** The clients are being closed: nobody new may subscribe. */
  draining = false;
  /** They are closed: nothing new is published either. */
  drained = false;
  /** From here on nobody sends to this node. */
  saidGoodbye = false;
  private step: Step | null = null;
  /** The last number that each has sent, from its answer to the goodbye. */
  private readonly lastSent = new Map<Peer, number>();

  constructor(
    private readonly parts: LeaveParts,
    private readonly ports: Pick<Ports, 'clock' | 'log'>,
    private readonly stepMs: number,
    /** `drain` closes the clients and calls back; `gone` follows the last step. */
    private readonly drain: (drained: () => void) => void,
    private readonly gone: () => void,
  ) {}

  begin(): void {
    this.parts.membership.turnInto('leaving');
    this.wait(
      'all members to acknowledge the leave',
      () => this.parts.peers.isViewAcked(),
      () => this.revoke(),
    );
  }

  private revoke(): void {
    this.parts.leases.revokeAll();
    this.wait(
      'lease holders',
      () => this.parts.leases.size === 0,
      () => this.handOver(),
    );
  }

  /** The histories of channels go to those that keep them from now on, while the clients are still here. */
  private handOver(): void {
    const { history } = this.parts;
    if (history === null) return this.drainClients();
    this.wait(
      'history to be transferred to other nodes',
      () => history.handedOver(),
      () => this.drainClients(),
    );
  }

  private drainClients(): void {
    this.draining = true;
    this.drain(() => this.withdraw());
  }

  private withdraw(): void {
    const { interests, lookups, history, presence, deduplicator, keyReplicas } = this.parts;
    this.drained = true;
    interests.withdrawAll();
    this.wait(
      'unregistrations and pending publishes to finish',
      () =>
        interests.quiet() &&
        lookups.queued + deduplicator.queued === 0 &&
        keyReplicas.idle &&
        !presence?.corrections.outstanding &&
        (history?.handedOver() ?? true),
      () => this.sayGoodbye(),
    );
  }

  private sayGoodbye(): void {
    const others = this.parts.peers.inView.filter((peer) => peer.session !== null);
    this.saidGoodbye = true;
    this.parts.membership.left();
    for (const peer of others) peer.outbox.sendControl({ kind: 'goodbye', members: [this.parts.membership.self()] });
    const isOver = (peer: Peer): boolean => peer.session === null || (this.hasAll(peer) && peer.outbox.frames === 0);
    this.wait('goodbye acknowledgements', () => others.every(isOver), this.gone);
  }

  private hasAll(peer: Peer): boolean {
    const lastSent = this.lastSent.get(peer);
    return lastSent !== undefined && peer.inbox.last >= lastSent;
  }

  onGoodbyeAck(peer: Peer, { lastSent }: GoodbyeAck): void {
    this.lastSent.set(peer, lastSent);
  }

  /** Called at the end of each turn. */
  check(): void {
    const { step } = this;
    if (step === null || !step.isDone()) return;
    this.step = null;
    step.next();
  }

  private wait(what: string, isDone: () => boolean, next: () => void): void {
    const step = { what, isDone, next };
    this.step = step;
    this.ports.clock.after(this.stepMs, () => {
      if (this.step !== step) return;
      this.ports.log.warn(`graceful leave timed out waiting for ${what}; continuing`);
      this.step = null;
      next();
    });
    this.ports.clock.defer(() => this.check());
  }
}
