/**
 * Who has the messages of a channel removed, and what nobody may get after that: by recovery, by reading, or out of a copy that a node
 * brings back to the mesh.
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
  /** When it was asked for. */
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

  /** In a turn of that node, which reads the channel afterwards. */
  remove(node: SimNode, channel: string): void {
    const askedAt = this.ledger.moment();
    const before = this.book.accepted.filter((one) => one.channel === channel);
    this.book.note(node, () => 'removes what is kept', channel);
    node.mesh.removeHistory(channel, (problem) => {
      this.book.note(node, () => `removed: ${problem ?? 'all'}`, channel);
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

  /** Messages that were not live, asked for at that moment. */
  got(who: string, channel: string, messages: readonly Message[], from: Moment): void {
    for (const { position } of messages) this.look(who, channel, position!, from);
  }

  private look(who: string, channel: string, position: Position, from: Moment): void {
    const removed = this.removed.get(nameOf(channel, position));
    if (removed === undefined || removed.goneAt > from) return;
    const text = `${who} ${position.epoch}:${position.offset}, which was removed at moment ${removed.goneAt}`;
    this.suspicions.push({ ...removed, text, channel, from, to: this.ledger.moment() });
  }

  /** At rest. `wasSplit`: between the two moments the mesh was not one. */
  judge(nodes: readonly SimNode[], channels: readonly string[], wasSplit: (from: Moment, to: Moment) => boolean): void {
    for (const node of nodes) {
      for (const channel of channels) {
        const copy = node.mesh.explainHistory(channel)?.copy;
        for (let offset = copy?.first ?? 0; copy && offset <= copy.top; offset++)
          this.look(`${node.name} keeps`, channel, positionAt(copy.lineage, offset), this.ledger.moment());
      }
    }
    // What one side of a split mesh removes, the other one may go on with, where nobody is left who knows (docs/history.md "The promise").
    for (const { askedAt, goneAt, from, to, text, channel } of this.suspicions)
      if (!wasSplit(askedAt, goneAt) && !wasSplit(from, to))
        this.ledger.breach('what was removed is gone', text, channel);
  }
}
