/**
 * Application data: unmodified bytes and a flag for binary content. JSON clients receive valid JSON as a value, other
 * text as a string, and binary data as a base64 string.
 */
import { isUtf8 } from 'node:buffer';
import { isJson as isValidJson } from '../../../wire/json-input.js';

const LINE_BREAKS = /[\r\n]/g;
/** Text that starts with any other character cannot be JSON and is not parsed. */
const BEGINS_AS_JSON = /^[\s[{"\-0-9tfn]/;

export class Payload {
  private text: string | null = null;

  constructor(
    readonly data: Uint8Array,
    readonly binary: boolean,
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
    this.text ??= jsonOf(this.data, this.binary);
    return this.text;
  }
}

export function jsonOf(data: Uint8Array, binary: boolean): string {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  if (binary) return `"${bytes.toString('base64')}"`;
  const text = bytes.toString();
  // Line breaks delimit frames. In valid JSON they can only be whitespace, so replacing them is safe.
  return isJson(text) ? text.replace(LINE_BREAKS, ' ') : JSON.stringify(text);
}

const isJson = (text: string): boolean => BEGINS_AS_JSON.test(text) && isValidJson(text);
