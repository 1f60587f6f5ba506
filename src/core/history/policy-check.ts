/**
 * Do all members have the same rules of history? Where they differ, some nodes publish past the sequencers. Then nothing can be
 * recovered, and what is written meanwhile proves nothing (Epoch.unverified).
 */
import type { CoreContext } from '../context.js';
import type { Peer } from '../peers/peer.js';
import type { History } from './history.js';

export class PolicyMismatchDetector {
  /** The rules that peers have, as far as they told in this session. */
  private readonly rulesOf = new Map<Peer, string>();
  private differed = false;

  constructor(
    private readonly context: CoreContext,
    private readonly history: History,
  ) {}

  told(peer: Peer, hash: string): void {
    this.rulesOf.set(peer, hash);
    this.compare();
  }
  sessionLost(peer: Peer): void {
    this.rulesOf.delete(peer);
    this.compare();
  }

  get differs(): boolean {
    return this.history.peers.inView.some((peer) => this.isOther(peer));
  }
  /** What a peer has not told by the time it announces a view, it does not have. */
  private isOther(peer: Peer): boolean {
    return (
      peer.session !== null && peer.announced !== '' && (this.rulesOf.get(peer) ?? '') !== this.history.policies.hash
    );
  }

  compare(): void {
    const { differs } = this;
    if (differs === this.differed) return;
    this.differed = differs;
    const members = this.history.peers.inView.filter((peer) => this.isOther(peer)).map(({ nodeId }) => nodeId);
    if (differs)
      this.context.log.error('members have different rules of history: nothing is recovered until they are the same', {
        event: 'rules_differ',
        members,
      });
    else this.context.log.info('all members have the same rules of history');
    this.history.leadership.rulesChanged();
  }
}
