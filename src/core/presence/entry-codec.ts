/**
 * What stands in the hidden stream of a channel with presence: changes, each with the counts after it, and now and then the whole list,
 * so that the stream alone tells who is there. JSON, since people and back ends get to see it.
 */
import type { Message } from '../message.js';
import { channelOfPresenceStream } from '../presence-stream-name.js';

/** A client on a channel. */
export interface PresenceMember {
  /** Client id. */
  readonly client: string;
  /** As whom; empty: nobody in particular. */
  readonly user: string;
  /** Whatever it is to be shown with, as text. */
  readonly info: string;
}

export interface Counts {
  readonly clients: number;
  /** Different ones; all without a user count as one. */
  readonly users: number;
}

export interface PresenceChangeEntry extends PresenceMember, Counts {
  readonly event: 'join' | 'update' | 'leave';
}

/** A part of the whole list; the next entries have the rest while there is `more`. */
export interface PresenceSnapshot extends Counts {
  readonly members: readonly PresenceMember[];
  readonly more: boolean;
}

/** What a subscriber to the presence of a channel hears of one client. */
export interface PresenceEvent extends PresenceChangeEntry {
  readonly channel: string;
  /** Its position: the same event has the same one, whoever tells it and however often. */
  readonly id: string;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function writeChange({ event, client, user, info, clients, users }: PresenceChangeEntry): Uint8Array {
  // Pieced together: JSON.stringify takes twice as long for an object as for its two texts, and this is written for each change.
  const who = `"user":${JSON.stringify(user)},"info":${JSON.stringify(info)}`;
  return encoder.encode(`{"event":"${event}","client":"${client}",${who},"clients":${clients},"users":${users}}`);
}

/** Encodes a change that only hooks receive (corrections.ts). `readEntry` skips it, so it changes no list and reaches no subscriber. */
export function writeCorrection(change: PresenceChangeEntry): Uint8Array {
  return encoder.encode(JSON.stringify({ correction: change }));
}

export function readCorrection(data: Uint8Array): PresenceChangeEntry | null {
  try {
    const { correction } = JSON.parse(decoder.decode(data));
    return isMember(correction) ? correction : null;
  } catch {
    return null;
  }
}

export function writeListing({ members, more, clients, users }: PresenceSnapshot): Uint8Array {
  const rows = members.map(({ client, user, info }) => [client, user, info]);
  return encoder.encode(JSON.stringify({ members: rows, more, clients, users }));
}

/** Null for what no node writes: it is passed over, so that one bad entry does not bring down all who read it. */
export function readEntry(data: Uint8Array): PresenceChangeEntry | PresenceSnapshot | null {
  let entry: Partial<PresenceChangeEntry & { readonly members: unknown }> | null;
  try {
    entry = JSON.parse(decoder.decode(data));
  } catch {
    return null;
  }
  if (entry?.event !== undefined) return isMember(entry) ? (entry as PresenceChangeEntry) : null;
  if (!Array.isArray(entry?.members)) return null;
  const members = entry.members.map((row) => ({ client: row?.[0], user: row?.[1], info: row?.[2] }));
  return members.every(isMember) ? ({ ...entry, members } as unknown as PresenceSnapshot) : null;
}

const isMember = ({ client, user, info }: Partial<PresenceMember>): boolean =>
  typeof client === 'string' && typeof user === 'string' && typeof info === 'string';

/**
 * What `info` says, for people and programs: the value that its JSON stands for, or the text itself; null where it is empty. `parse`: by
 * which JSON is read, where long integers matter (core/util/bigint-json.ts).
 */
export function infoOf(info: string, parse: (text: string) => unknown = JSON.parse): unknown {
  if (info === '') return null;
  try {
    return parse(info);
  } catch {
    return info;
  }
}

/** What a subscriber to `presenceName(channel)` was handed; null: nothing that has changed, pass it over. */
export function presenceEvent({ channel: name, data, position }: Message): PresenceEvent | null {
  const channel = channelOfPresenceStream(name);
  const entry = channel === null ? null : readEntry(data);
  if (channel === null || entry === null || !('event' in entry)) return null;
  return { ...entry, channel, id: `${position!.epoch}:${position!.offset}` };
}
