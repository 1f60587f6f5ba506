/**
 * What people send, as this adapter passes it on: bytes that stay as they are, with the word whether they are text. JSON clients see text
 * that is JSON as that value, other text as a string, and binary as a string in base64.
 */
import { isUtf8 } from 'node:buffer';
import { depthProblem } from '../../../core/util/bigint-json.js';

const LINE_BREAKS = /[\r\n]/g;
/** How JSON may begin; everything else need not be tried. */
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

  /** Back ends write JSON this way as well, which their clients see as that value. */
  static ofBase64(text: string): Payload {
    const data = Buffer.from(text, 'base64');
    return new Payload(data, !isUtf8(data) || !isJson(data.toString()));
  }

  /** As a part of a frame in JSON. */
  get json(): string {
    this.text ??= jsonOf(this.data, this.binary);
    return this.text;
  }
}

export function jsonOf(data: Uint8Array, binary: boolean): string {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  if (binary) return `"${bytes.toString('base64')}"`;
  const text = bytes.toString();
  // Frames end with a line break, and in JSON one can only be white space.
  return isJson(text) ? text.replace(LINE_BREAKS, ' ') : JSON.stringify(text);
}

function isJson(text: string): boolean {
  if (!BEGINS_AS_JSON.test(text) || depthProblem(text) !== null) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
