/** Saves the messages that the cluster discards after `lumesh storage forget`, as JSON Lines for the operator. */
import { isUtf8 } from 'node:buffer';
import { join } from 'node:path';
import type { EntryRecord } from '../core/history/durable/store.js';
import { createDirectory, sync, timestampName, writeSynced } from './files.js';
import { NAMES } from './layout.js';

/** Large batches are written in parts, because a string has a maximum length. */
const PART_LENGTH = 16_777_216;

export class SetAsideFile {
  /** Each start uses a new file, so that nothing is appended to a line that a crash left incomplete. */
  private name: string | undefined;

  constructor(private readonly directory: string) {}

  /** Resolves with the path of the file once the entries are on disk. */
  async append(entries: readonly EntryRecord[]): Promise<string> {
    const parent = join(this.directory, NAMES.setAside);
    await createDirectory(parent);
    this.name ??= `${timestampName()}.jsonl`;
    const path = join(parent, this.name);
    for (let i = 0; i < entries.length; ) {
      let text = '';
      while (i < entries.length && text.length < PART_LENGTH) text += toLine(entries[i++]);
      await writeSynced(path, text, 'a');
    }
    await sync(parent);
    return path;
  }
}

function toLine({ channel, offset, time, key, headers, binary, data }: EntryRecord): string {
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
