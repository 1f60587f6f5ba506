/** What the other nodes say of their own clients: a sum for each channel that is this node's to record, and whether that is all in this view. */
import type { PresenceDigest, PresenceUpdate } from '../frames/presence.js';
import type { PresenceMember } from './entry-codec.js';
import { EMPTY_CHECKSUM } from './member-set.js';

/** What a process says of its clients on one channel: a change, or all of them. */
export interface MemberUpdate {
  readonly channel: string;
  readonly rows: readonly PresenceMember[];
  readonly gone: readonly string[];
  readonly whole: boolean;
  /** Of all that it has there then. */
  readonly sum: number;
}

/** Of one process, since it last began to tell everything. */
export class NodeDigest {
  /** The view for which it has told everything; empty: for none yet. */
  digest = '';
  readonly sums = new Map<string, number>();
  /** Channels of which the whole list is asked for. */
  readonly asked = new Set<string>();
  /** Whole lists that have not all come, by channel. */
  private readonly coming = new Map<string, PresenceMember[]>();

  /** Null while the rest is on its way. */
  onAttend({ channel, rows, gone, sum, whole, more }: PresenceUpdate): MemberUpdate | null {
    if (sum === EMPTY_CHECKSUM) this.sums.delete(channel);
    else this.sums.set(channel, sum);
    const all = this.coming.get(channel) ?? [];
    for (const row of rows) all.push(row);
    if (more) {
      this.coming.set(channel, all);
      return null;
    }
    this.coming.delete(channel);
    if (whole) this.asked.delete(channel);
    return { channel, rows: all, gone, whole, sum };
  }
}

export class Reports {
  /** By the boot of the process. */
  private readonly byBoot = new Map<number, NodeDigest>();

  of(boot: number): NodeDigest {
    let report = this.byBoot.get(boot);
    if (report === undefined) {
      report = new NodeDigest();
      this.byBoot.set(boot, report);
    }
    return report;
  }
  /** That process has not begun anew since, and is not lost. */
  isPresent(boot: number, report: NodeDigest): boolean {
    return this.byBoot.get(boot) === report;
  }
  /** It says anew how things are. */
  forget(boot: number): void {
    this.byBoot.delete(boot);
  }
  all(): IterableIterator<[boot: number, report: NodeDigest]> {
    return this.byBoot.entries();
  }

  /** True: that was all of it. */
  onRoll(boot: number, { digest, entries, first, more }: PresenceDigest): boolean {
    if (first) this.forget(boot);
    const report = this.of(boot);
    for (const { channel, sum } of entries) report.sums.set(channel, sum);
    if (!more) report.digest = digest;
    return !more;
  }
}
