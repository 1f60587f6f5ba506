/**
 * Members that this node lost without their goodbye. Such a process may have gone on publishing to others, and this node missed
 * that. When the same process comes back, the numbers of its messages show the hole (frame-dispatcher.ts). When it was restarted in
 * between, only this memory does (docs/routing.md rule 12). One entry per name, bounded.
 */
import type { Identity } from '../frames/index.js';
import { setBounded } from '../util/bounded-map.js';

/** Names remembered; the oldest is forgotten first. As many as tombstones (membership/timing-profiles.ts). */
const MOST = 4096;
/** Processes of one name that were lost one after the other, before any of them came back. More say no more than these. */
const MOST_LIVES = 4;

export class LostInstances {
  /** The processes of each name that were lost, the names in the order of their last loss. */
  private readonly lost = new Map<string, readonly number[]>();
  /** The process of each name that said goodbye to this node: it left in a view with this node in it. */
  private readonly parted = new Map<string, number>();

  /** That process is not in the view any more, or this node hears of its end. */
  ended({ nodeId, boot }: Identity): void {
    if (this.parted.get(nodeId) === boot) return;
    const lives = this.lost.get(nodeId) ?? [];
    if (!lives.includes(boot)) setBounded(this.lost, nodeId, [...lives, boot].slice(-MOST_LIVES), MOST);
  }

  /** It says goodbye; perhaps only now, after others told of it. */
  saidGoodbye({ nodeId, boot }: Identity): void {
    const lives = this.lost.get(nodeId)?.filter((one) => one !== boot) ?? [];
    if (lives.length > 0) this.lost.set(nodeId, lives);
    else this.lost.delete(nodeId);
    setBounded(this.parted, nodeId, boot, MOST);
  }

  /** A session with that process begins. True, once, when it follows another one of its name that was lost. */
  follows({ nodeId, boot }: Identity): boolean {
    const lives = this.lost.get(nodeId) ?? [];
    this.lost.delete(nodeId);
    return lives.some((one) => one !== boot);
  }
}
