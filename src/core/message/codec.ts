/**
 * Converts metadata to and from headers, its form on disk and between nodes. Headers are empty or a JSON object. Every
 * release reads them, so the names and the encoding of existing fields must not change.
 */
import { parseJsonOrNull } from '../util/json.js';
import { memberText } from '../util/raw-json.js';
import { FIELD_NAMES, type Metadata, type Sender, type SenderInfo } from './metadata.js';

/** The fields that are stored under their own name. The other two share `info`, in the form that Centrifugo uses. */
type PlainField = Exclude<keyof Metadata, 'sender' | 'senderInfo'>;

interface StoredInfo extends Partial<Sender> {
  readonly conn_info?: unknown;
  readonly chan_info?: unknown;
}

type Stored = Pick<Metadata, PlainField> & { readonly info?: StoredInfo };

export function encodeMetadata(metadata: Metadata): string {
  let members = '';
  for (const name of FIELD_NAMES) {
    const value = metadata[name];
    if (value === undefined || name === 'senderInfo') continue;
    const json = name === 'sender' ? encodeInfo(value as Sender, metadata.senderInfo) : JSON.stringify(value);
    if (json !== '{}') members += `${members && ','}"${name === 'sender' ? 'info' : name}":${json}`;
  }
  return members && `{${members}}`;
}

function encodeInfo({ user, client }: Sender, { connection, channel }: SenderInfo = {}): string {
  const info = (connection ? `,"conn_info":${connection}` : '') + (channel ? `,"chan_info":${channel}` : '');
  return `{"user":${JSON.stringify(user)},"client":${JSON.stringify(client)}${info}}`;
}

/** Returns only the named fields, so the fields of a later release are dropped. Malformed headers have no fields. */
export function decodeMetadata(headers: string | undefined, names = FIELD_NAMES): Metadata {
  const stored = headers && (parseJsonOrNull(headers) as Stored | null);
  if (!stored) return {};
  const { info } = stored;
  const metadata: Record<string, unknown> = {};
  for (const name of names) {
    let value: unknown;
    if (name === 'sender') value = info && { user: info.user ?? '', client: info.client ?? '' };
    else if (name === 'senderInfo') value = info && decodeSenderInfo(headers, info);
    else value = stored[name];
    if (value !== undefined && value !== null) metadata[name] = value;
  }
  return metadata;
}

/** Takes the values from the text, because parsing has rounded their large numbers. */
function decodeSenderInfo(headers: string, { conn_info, chan_info }: StoredInfo): SenderInfo | undefined {
  if (conn_info === undefined && chan_info === undefined) return undefined;
  return {
    connection: conn_info === undefined ? undefined : memberText(headers, ['info', 'conn_info']),
    channel: chan_info === undefined ? undefined : memberText(headers, ['info', 'chan_info']),
  };
}

/** Reads one field, and parses the headers only if they contain its name. */
export function fieldOf<Name extends PlainField>(headers: string | undefined, name: Name): Metadata[Name] {
  return headers?.includes(name) ? decodeMetadata(headers, [name])[name] : undefined;
}
