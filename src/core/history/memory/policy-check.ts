/**
 * Detects members whose history policies differ. Such members may publish without going through the leader, so recovery
 * is refused and new epochs are marked `unverified`.
 */
import type { CoreContext } from '../../context.js';
import type { Peer } from '../../peers/peer.js';
import type { PeerTable } from '../../peers/peer-table.js';
import type { HistoryPolicies } from '../log/policy.js';

export class PolicyMismatchDetector {
  /** The policy hash that each peer sent in its current session. */
  private readonly hashes = new Map<Peer, string>();
  private differed = false;

  constructor(
    private readonly context: CoreContext,
    private readonly peers: PeerTable,
    private readonly policies: HistoryPolicies,
    /** Called when a mismatch starts or ends. */
    private readonly changed: () => void,
  ) {}

  onHistoryRules(peer: Peer, hash: string): void {
    this.hashes.set(peer, hash);
    this.compare();
  }
  sessionLost(peer: Peer): void {
    this.hashes.delete(peer);
    this.compare();
  }

  get differs(): boolean {
    return this.peers.inView.some((peer) => this.hasMismatch(peer));
  }
  /**
   * Returns true if the peer's policies differ. A peer that announces a view without having sent a hash has no
   * policies.
   */
  private hasMismatch(peer: Peer): boolean {
    return peer.session !== null && peer.announced !== '' && (this.hashes.get(peer) ?? '') !== this.policies.hash;
  }

  compare(): void {
    const { differs } = this;
    if (differs === this.differed) return;
    this.differed = differs;
    const members = this.peers.inView.filter((peer) => this.hasMismatch(peer)).map(({ nodeId }) => nodeId);
    if (differs)
      this.context.log.error(
        'history settings differ between members; recovery is disabled until all nodes have the same history setting',
        {
          event: 'rules_differ',
          members,
        },
      );
    else this.context.log.info('all members have the same history settings');
    this.changed();
  }
}
