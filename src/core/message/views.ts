/** The metadata that a client, a backend and a copy get. Code outside the core reads metadata only through these views. */
import { decodeMetadata, encodeMetadata } from './codec.js';
import { type Audience, type CopyKind, FIELD_NAMES, FIELDS, type FieldPolicy, type Metadata } from './metadata.js';

/** A message, a log entry or a value of a map. */
interface Encoded {
  readonly headers?: string;
}

type View<For extends Audience> = {
  [Name in keyof Metadata as For extends (typeof FIELDS)[Name]['audience'][number] ? Name : never]: Metadata[Name];
};

export type ClientView = View<'clients'>;
export type BackendView = View<'backends'>;

const fieldsWhere = (test: (policy: FieldPolicy) => boolean): (keyof Metadata)[] =>
  FIELD_NAMES.filter((name) => test(FIELDS[name]));

const FOR_CLIENTS = fieldsWhere(({ audience }) => audience.includes('clients'));
const FOR_BACKENDS = fieldsWhere(({ audience }) => audience.includes('backends'));
const NONE: ClientView = {};

/** All formats and filters handle a message in a row, so remembering the last view decodes each message once. */
let last = { headers: '', view: NONE };

/** The result is shared between callers. */
export function clientView({ headers }: Encoded): ClientView {
  if (!headers) return NONE;
  if (headers !== last.headers) last = { headers, view: decodeMetadata(headers, FOR_CLIENTS) };
  return last.view;
}

/** Returns new objects, because the library passes them to the application. */
export const backendView = ({ headers }: Encoded): BackendView => decodeMetadata(headers, FOR_BACKENDS);

/** Returns the headers of a copy, which has the fields that its kind keeps and those in `added`. */
export function copyView({ headers }: Encoded, kind: CopyKind, added: Metadata): string {
  const kept = fieldsWhere(({ keptBy }) => keptBy.includes(kind));
  return encodeMetadata({ ...decodeMetadata(headers, kept), ...added });
}
