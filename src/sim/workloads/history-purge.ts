/**
 * Purges channel histories and checks that purged messages never reappear in a recovery, a read or the log of a
 * returning replica.
 */
import { positionAt } from '../../core/history/position.js';
import type { Message, Position } from '../../core/message.js';
import type { DeliveryModel, Moment } from '../oracle/delivery-model.js';
import { type HistoryLedger, nameOf } from '../oracle/history-model.js';
import type { SimNode } from '../world/sim-node.js';

interface Removed {
  readonly askedAt: Moment;
  readonly goneAt: Moment;
}

interface Suspicion extends Removed {
  readonly text: string;
  readonly channel: string;
  /** The moment at which the read was requested. */
  readonly from: Moment;
  readonly to: Moment;
}

export class Removals {
  count = 0;
  private readonly removed = new Map<string, Removed>();
  private readonly suspicions: Suspicion[] = [];

  constructor(
    private readonly ledger: DeliveryModel,
    private readonly book: HistoryLedger,
  ) {}

  /** Purges the channel and then reads it. Must be called in a turn of the node. */
  remove(node: SimNode, channel: string): void {
    const askedAt = this.ledger.moment();
    const before = this.book.accepted.filter((one) => one.channel === channel);
    this.book.note(node, () => 'purges the history', channel);
    node.mesh.removeHistory(channel, (problem) => {
      this.book.note(node, () => `purged: ${problem ?? 'all'}`, channel);
      if (problem !== null) return;
      this.count++;
      const goneAt = this.ledger.moment();
      for (const { position } of before) {
        const name = nameOf(channel, position);
        if (!this.removed.has(name)) this.removed.set(name, { askedAt, goneAt });
      }
      this.read(node, channel);
    });
  }

  private read(node: SimNode, channel: string): void {
    const from = this.ledger.moment();
    node.mesh.history(channel, { limit: 10_000 }, (outcome) => {
      if (outcome.ok) this.got(`${node.name} reads`, channel, outcome.messages, from);
    });
  }

  /** Checks the messages of a read or replay that was requested at `from`. */
  got(who: string, channel: string, messages: readonly Message[], from: Moment): void {
    for (const { position } of messages) this.look(who, channel, position!, from);
  }

  private look(who: string, channel: string, position: Position, from: Moment): void {
    const removed = this.removed.get(nameOf(channel, position));
    if (removed === undefined || removed.goneAt > from) return;
    const text = `${who} ${position.epoch}:${position.offset}, which was purged at moment ${removed.goneAt}`;
    this.suspicions.push({ ...removed, text, channel, from, to: this.ledger.moment() });
  }

  /** Runs the final check after convergence. `wasSplit` returns true if the cluster was split in an interval. */
  judge(nodes: readonly SimNode[], channels: readonly string[], wasSplit: (from: Moment, to: Moment) => boolean): void {
    for (const node of nodes) {
      for (const channel of channels) {
        const copy = node.mesh.explainHistory(channel)?.copy;
        for (let offset = copy?.first ?? 0; copy && offset <= copy.top; offset++)
          this.look(`${node.name} stores`, channel, positionAt(copy.lineage, offset), this.ledger.moment());
      }
    }
    // A purge on one side of a partition may be lost if no node that knows of it survives (docs/internals/history.md).
    for (const { askedAt, goneAt, from, to, text, channel } of this.suspicions)
      if (!wasSplit(askedAt, goneAt) && !wasSplit(from, to))
        this.ledger.breach('purged messages stay deleted', text, channel);
  }
}
