/** Saves the messages that the cluster discards after `lumesh storage forget`, as JSON Lines for the operator. */
import { isUtf8 } from 'node:buffer';
import { join } from 'node:path';
import type { EntryRecord } from '../../core/history/durable/model/store.js';
import type { Log } from '../../core/ports.js';
import { createDirectory, sync, timestampName, writeSynced } from '../files/files.js';
import { NAMES } from '../files/layout.js';

type NumberedEntry = EntryRecord & { readonly offset: number };

export class SetAsideFile {
  /** Each start uses a new file, so that nothing is appended to a line that a crash left incomplete. */
  private file: string | undefined;
  private unreported = 0;

  constructor(
    private readonly directory: string,
    private readonly log: Log,
    /** Accounts for a write. It rejects if the write would use the space that a restart needs. */
    private readonly reserve: (bytes: number) => Promise<void> | undefined,
  ) {}

  /** Resolves once the entries are on disk. */
  async append(channel: string, entries: readonly NumberedEntry[]): Promise<void> {
    const parent = join(this.directory, NAMES.setAside);
    const text = entries.map((entry) => toLine(channel, entry)).join('');
    await this.reserve(Buffer.byteLength(text));
    await createDirectory(parent);
    this.file ??= join(parent, `${timestampName()}.jsonl`);
    await writeSynced(this.file, text, 'a');
    await sync(parent);
    this.unreported += entries.length;
  }

  /** Logs the messages that were saved since the last call, if there are any. */
  report(): void {
    if (this.unreported > 0)
      this.log.warn('some messages are no longer part of their channel’s history, so they were saved to a file', {
        file: this.file,
        messages: this.unreported,
      });
    this.unreported = 0;
  }
}

function toLine(channel: string, { offset, time, key, headers, binary, data }: NumberedEntry): string {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  const line = {
    channel,
    offset,
    time: new Date(time).toJSON(),
    ...(key === '' ? {} : { key }),
    ...(headers === '' ? {} : { headers }),
    ...(binary || !isUtf8(bytes) ? { base64: bytes.toString('base64') } : { text: bytes.toString() }),
  };
  return `${JSON.stringify(line)}\n`;
}
