/**
 * Converts messages and positions to the protocol's form. Clients keep the epoch from their subscribe reply while
 * offsets advance, so any epoch of the same history is accepted from them.
 */

import { runOf } from '../../../core/history/log/runs.js';
import type { Message, RecoveryResult, Since } from '../../../core/message.js';
import { parseJsonObject } from '../../../wire/json-input.js';
import { memberText } from '../../../wire/raw-json.js';
import { type Fields, MAP_TYPE } from './frames.js';
import { writeJson } from './json.js';
import { Payload } from './payload.js';

export function publicationOf({ data, binary, position, headers, change }: Message): Fields {
  // A removal has the headers of the removed value, whose writer may not be the client that removed it.
  if (change?.isRemoval)
    return { key: change.key, removed: true, offset: position?.offset, tags: fieldsOf(headers).tags };
  return { key: change?.key, data: new Payload(data, binary), offset: position?.offset, ...fieldsOf(headers) };
}

export function sinceOf({ epoch, offset }: { readonly epoch: string; readonly offset: number }): Since {
  const [name, run] = epoch.split('.', 2);
  return { epoch: name, offset, anyEpoch: true, ...(run !== undefined && { run }) };
}

/**
 * Adds the current run to the epoch of a subscribe result if an earlier run wrote that epoch. This tells a client that has
 * followed the channel into this run from one that has the same offsets from before a restore.
 */
export function withCurrentRun(result: Fields, run: string): Fields {
  const { epoch, type, recovered } = result;
  // The recovery of a map must return the epoch that the client sent.
  if (run === '' || typeof epoch !== 'string' || runOf(epoch) === run || (type === MAP_TYPE && recovered))
    return result;
  return { ...result, epoch: `${epoch}.${run}` };
}

/**
 * Returns the position fields and recovered publications of a subscribe result. `recovering` means that the client
 * requested recovery.
 */
export function recoveryFields(
  history: RecoveryResult | undefined,
  recovering: boolean,
  encode = (messages: readonly Message[]): Fields[] => messages.map(publicationOf),
): Fields {
  const position = history?.position ?? null;
  if (position === null) return recovering ? { was_recovering: true } : {};
  // Report the position before the recovered publications. The client advances it as it processes each one.
  const missed = history?.replay[0]?.position;
  return {
    recoverable: true,
    positioned: true,
    epoch: position.epoch,
    offset: missed === undefined ? position.offset : missed.offset - 1,
    ...(recovering ? { was_recovering: true, recovered: history?.recovered === true } : {}),
    publications: history?.replay.length ? encode(history.replay) : undefined,
  };
}

/**
 * Publication metadata: the publishing client's info, and tags. It travels through the mesh in the message's headers,
 * as the JSON that clients receive.
 */
interface PublicationHeaders {
  readonly info?: {
    readonly user: string;
    readonly client: string;
    readonly conn_info?: unknown;
    readonly chan_info?: unknown;
  };
  readonly tags?: Readonly<Record<string, string>>;
}

interface Publisher {
  readonly user: string;
  readonly socket: { readonly id: string };
  readonly info: Payload | null;
  readonly subscriptions: ReadonlyMap<string, { readonly info: Payload | null }>;
}

/** Returns the encoded message headers that carry the publisher's identity and info on the channel. */
export function infoOf({ user, socket, info, subscriptions }: Publisher, channel: string): string {
  const chan_info = subscriptions.get(channel)?.info ?? undefined;
  return writeJson({ info: { user, client: socket.id, conn_info: info ?? undefined, chan_info } });
}

export function tagsOf(tags: Readonly<Record<string, string>>): string {
  return Object.keys(tags).length > 0 ? writeJson({ tags }) : '';
}

/** Returns the fields that clients may see as JSON members with a leading comma, to append to a publication object. */
export function membersOf(headers = ''): string {
  const members = headers && writeJson(fieldsOf(headers)).slice(1, -1);
  return members && `,${members}`;
}

export function fieldsOf(headers = ''): Fields {
  if (headers === '') return {};
  const { info, tags }: PublicationHeaders = parseJsonObject(headers) ?? {};
  if (info === undefined) return { tags };
  const payloadOf = (name: 'conn_info' | 'chan_info'): Payload | undefined =>
    info[name] === undefined ? undefined : Payload.ofText(memberText(headers, ['info', name]));
  return { info: { ...info, conn_info: payloadOf('conn_info'), chan_info: payloadOf('chan_info') }, tags };
}
