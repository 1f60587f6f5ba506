/**
 * Application data: unmodified bytes and a flag for binary content. JSON clients receive valid JSON as a value, other
 * text as a string, and binary data as a base64 string. A message that was published as a string is always a string.
 */
import { isUtf8 } from 'node:buffer';
import { encodeMetadata } from '../../../core/message/codec.js';
import { clientView } from '../../../core/message/views.js';
import { isJson as isValidJson } from '../../../wire/json-input.js';

const LINE_BREAKS = /[\r\n]/g;
/** Text that starts with any other character cannot be JSON and is not parsed. */
const BEGINS_AS_JSON = /^[\s[{"\-0-9tfn]/;

export const STRING_HEADERS = encodeMetadata({ isString: true });

export class Payload {
  private text: string | null = null;

  constructor(
    readonly data: Uint8Array,
    readonly binary: boolean,
    /** The headers of a message or of a map's entry. */
    readonly headers?: string,
  ) {}

  static ofText(text: string): Payload {
    return new Payload(Buffer.from(text), false);
  }

  /** Decodes base64. Backends also send JSON this way, so valid JSON is treated as text. */
  static ofBase64(text: string): Payload {
    const data = Buffer.from(text, 'base64');
    return new Payload(data, !isUtf8(data) || !isJson(data.toString()));
  }

  /** The payload as it appears in a JSON frame. */
  get json(): string {
    this.text ??= jsonOf(this);
    return this.text;
  }
}

export function jsonOf({ data, binary, headers }: Pick<Payload, 'data' | 'binary' | 'headers'>): string {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  if (binary) return `"${bytes.toString('base64')}"`;
  const text = bytes.toString();
  if (headers && clientView({ headers }).isString) return JSON.stringify(text);
  // Line breaks delimit frames. In valid JSON they can only be whitespace, so replacing them is safe.
  return isJson(text) ? text.replace(LINE_BREAKS, ' ') : JSON.stringify(text);
}

const isJson = (text: string): boolean => BEGINS_AS_JSON.test(text) && isValidJson(text);
