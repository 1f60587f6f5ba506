/** Saves the readable messages that a repair cannot keep in a channel's history, in the format of a node's set-aside/. */
import type { EntryRecord } from '../../../core/history/durable/model/store.js';
import { isTombstone } from '../../../core/message/erasure.js';
import type { Log } from '../../../core/ports.js';
import { SetAsideFile } from '../../log/set-aside.js';

/** Each write is synced, so the messages of a channel are collected up to this size. */
const WRITE_BYTES = 1_048_576;
const ENTRY_BYTES = 100;
const ignore = (): undefined => undefined;
const NO_LOG: Log = { debug: ignore, info: ignore, warn: ignore, error: ignore };

export class SavedMessages {
  count = 0;
  private readonly file: SetAsideFile;
  private channel = '';
  private entries: (EntryRecord & { readonly offset: number })[] = [];
  private bytes = 0;

  constructor(directory: string) {
    this.file = new SetAsideFile(directory, NO_LOG, ignore);
  }

  async add(channel: string, from: number, entries: readonly EntryRecord[]): Promise<void> {
    if (channel !== this.channel || this.bytes >= WRITE_BYTES) await this.flush();
    this.channel = channel;
    for (const [i, entry] of entries.entries()) {
      if (isTombstone(entry)) continue;
      // The payload is copied, because a view would keep a whole table in memory.
      this.entries.push({ ...entry, data: entry.data.slice(), offset: from + i });
      this.bytes += entry.data.length + ENTRY_BYTES;
      this.count++;
    }
  }

  async flush(): Promise<void> {
    this.bytes = 0;
    if (this.entries.length > 0) await this.file.append(this.channel, this.entries.splice(0));
  }
}
