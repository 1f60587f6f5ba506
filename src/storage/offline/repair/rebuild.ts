/** The second pass of a repair. It reads the logs again, and writes each channel according to its plan. */
import { rangeAt, within } from '../../../core/history/durable/model/ranges.js';
import { withTombstones } from '../../../core/message/erasure.js';
import { Chunk } from '../../records/chunk.js';
import { decodeHead } from '../../records/head-record.js';
import { channelOf, droppedKey, headKey, isChunkKey, isKind, logIdOf, rangeOf } from '../../records/keys.js';
import type { StoredRecord } from '../../records/records.js';
import { lastConsumerUse } from './application-state.js';
import { type ChannelPlan, type PlanContext, planChannel } from './channel-plan.js';
import { findChannel } from './found-channel.js';
import type { Inventory } from './inventory.js';
import type { Source } from './leveldb/database-files.js';
import { newestRecords } from './leveldb/newest-records.js';
import type { Horizon } from './node-identity.js';
import type { ChannelReport } from './report.js';
import type { SavedMessages } from './saved-messages.js';
import type { StoreWriter } from './store-writer.js';

export class Rebuild {
  readonly affected: ChannelReport[] = [];
  readonly horizon: Horizon = { term: 0, time: 0, runningMs: 0 };
  messages = 0;
  resetChannels = 0;
  private plan: ChannelPlan | null = null;

  constructor(
    private readonly inventory: Inventory,
    private readonly context: PlanContext,
    private readonly writer: StoreWriter,
    private readonly saved: SavedMessages,
  ) {}

  async run(sources: readonly Source[], onProgress: (bytes: number) => void): Promise<void> {
    const { catalog } = this.inventory;
    let [logId, bytes] = [0, 0];
    for (const { key, value } of newestRecords(sources, () => undefined)) {
      bytes += key.length + value.length;
      if (isKind(key, 'log') && logIdOf(key) !== logId) {
        logId = logIdOf(key);
        await this.endChannel();
        const owner = catalog.note('survey', logId) && headKey(catalog.note('owner', logId)!);
        if (owner) await this.beginChannel([owner, catalog.get(owner)!]);
      }
      if (isChunkKey(key)) await this.copy(logId, new Chunk([key, value]));
      onProgress(bytes);
    }
    await this.endChannel();
    for await (const head of catalog.records(rangeOf('head'))) {
      if (catalog.note('survey', decodeHead(head[1]).logId) !== undefined) continue;
      await this.beginChannel(head);
      await this.endChannel();
    }
    await this.saved.flush();
  }

  private async beginChannel(head: StoredRecord): Promise<void> {
    if (channelOf(head[0]) === this.context.audit.deletedChannel) return;
    this.plan = planChannel(await findChannel(this.inventory, head), this.context);
    this.writer.begin(this.plan);
  }

  private async copy(logId: number, chunk: Chunk): Promise<void> {
    const { plan, saved } = this;
    if (plan === null) return this.saveOwnerless(logId, chunk);
    const { channel } = plan.report;
    const [first, last] = [chunk.from, chunk.from + chunk.length - 1];
    const entries = withTombstones(chunk.decode(), first, (offset) => plan.erased.has(offset));
    const slice = (from: number, to: number) => entries.slice(from - first, to - first + 1);
    if (rangeAt(plan.strays, last)) {
      const from = Math.max(first, plan.savesAfter + 1);
      if (from <= last) await saved.add(channel, from, slice(from, last));
      return;
    }
    for (const { from, to } of within(plan.copied, first, last)) await this.writer.add(from, slice(from, to));
    for (const { from, to } of within(plan.saved, first, last)) await saved.add(channel, from, slice(from, to));
  }

  /** Without its head, it is unknown which channel a log belongs to, and which of its messages were purged. */
  private async saveOwnerless(logId: number, chunk: Chunk): Promise<void> {
    const { keepDoubtful, audit } = this.context;
    if (!keepDoubtful || audit.isExact || this.inventory.catalog.get(droppedKey(logId)) !== undefined) return;
    await this.saved.add(`unknown channel ${logId}`, chunk.from, chunk.decode());
  }

  private async endChannel(): Promise<void> {
    if (this.plan === null) return;
    const { head, attachments, report } = this.plan;
    const { horizon } = this;
    this.plan = null;
    horizon.time = Math.max(horizon.time, await this.writer.end());
    horizon.term = Math.max(horizon.term, head.term);
    if (this.inventory.node === null) horizon.runningMs = Math.max(horizon.runningMs, lastConsumerUse(attachments));
    this.messages += report.kept;
    if (report.isReset) this.resetChannels++;
    if (report.lost.length + report.withheld.length + report.problems.length > 0) this.affected.push(report);
  }
}
