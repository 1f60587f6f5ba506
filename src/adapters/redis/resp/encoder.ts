/**
 * Reply values and their RESP2 and RESP3 encodings. A number is an integer, strings and bytes are bulk strings, and a
 * Map is a RESP3 map or a flat RESP2 array.
 */

export type Protocol = 2 | 3;

const CR = 13;
const LF = 10;
/** Pre-encoded integers, which cover most PUBLISH replies. */
const SMALL_NUMBERS = Array.from({ length: 1024 }, (_, number) => Buffer.from(`:${number}\r\n`));

export type Reply =
  Line | Push | Verbatim | number | string | Uint8Array | null | readonly Reply[] | ReadonlyMap<string, Reply>;

/** A status such as `+OK` or an error such as `-ERR syntax error`. Line breaks are replaced with spaces. */
export class Line {
  constructor(
    readonly sign: '+' | '-',
    readonly text: string,
  ) {}
}

/** A message or a subscription confirmation: a push in RESP3 and an array in RESP2. */
export class Push {
  constructor(readonly items: readonly Reply[]) {}
}

/** A report such as INFO: a verbatim string in RESP3 and a bulk string in RESP2. */
export class Verbatim {
  constructor(readonly text: string) {}
}

export const OK = new Line('+', 'OK');

/** Returns an error reply. `text` starts with an uppercase error code such as `ERR` or `NOAUTH`. */
export function failure(text: string): Line {
  return new Line('-', text);
}

export function encodeReply(reply: Reply, protocol: Protocol): Buffer {
  if (typeof reply === 'number') return SMALL_NUMBERS[reply] ?? Buffer.from(`:${reply}\r\n`);
  const pieces: (string | Uint8Array)[] = [];
  write(reply, protocol, pieces);
  return join(pieces);
}

function write(reply: Reply, protocol: Protocol, into: (string | Uint8Array)[]): void {
  if (reply === null) into.push(protocol === 3 ? '_\r\n' : '$-1\r\n');
  else if (typeof reply === 'number') into.push(`:${reply}\r\n`);
  else if (typeof reply === 'string') into.push(`$${Buffer.byteLength(reply)}\r\n`, reply, '\r\n');
  else if (reply instanceof Uint8Array) into.push(`$${reply.length}\r\n`, reply, '\r\n');
  else if (reply instanceof Line) into.push(`${reply.sign}${reply.text.replace(/[\r\n]+/g, ' ')}\r\n`);
  else if (reply instanceof Verbatim) writeVerbatim(reply, protocol, into);
  else if (reply instanceof Map) writeMap(reply, protocol, into);
  else {
    const [sign, items] = reply instanceof Push ? [protocol === 3 ? '>' : '*', reply.items] : ['*', reply as Reply[]];
    into.push(`${sign}${items.length}\r\n`);
    for (const item of items) write(item, protocol, into);
  }
}

function writeVerbatim({ text }: Verbatim, protocol: Protocol, into: (string | Uint8Array)[]): void {
  if (protocol === 2) return write(text, protocol, into);
  const body = `txt:${text}`;
  into.push(`=${Buffer.byteLength(body)}\r\n`, body, '\r\n');
}

function writeMap(map: ReadonlyMap<string, Reply>, protocol: Protocol, into: (string | Uint8Array)[]): void {
  into.push(protocol === 3 ? `%${map.size}\r\n` : `*${map.size * 2}\r\n`);
  for (const [key, value] of map) {
    write(key, protocol, into);
    write(value, protocol, into);
  }
}

/** Concatenates the pieces, encoding adjacent strings together. */
function join(pieces: readonly (string | Uint8Array)[]): Buffer {
  const buffers: Uint8Array[] = [];
  let text = '';
  for (const piece of pieces) {
    if (typeof piece === 'string') text += piece;
    else {
      buffers.push(Buffer.from(text), piece);
      text = '';
    }
  }
  if (buffers.length === 0) return Buffer.from(text);
  return Buffer.concat([...buffers, Buffer.from(text)]);
}

/** The push names for channel, pattern and shard channel messages. */
export type MessageName = 'message' | 'pmessage' | 'smessage';

/** Returns the fixed prefix of each push, up to the length of its pattern or channel. */
function beginnings(sign: string): Readonly<Record<MessageName, string>> {
  const begin = (name: MessageName) => `${sign}${name === 'pmessage' ? 4 : 3}\r\n$${name.length}\r\n${name}\r\n$`;
  return { message: begin('message'), pmessage: begin('pmessage'), smessage: begin('smessage') };
}
const BEGINNINGS: Readonly<Record<Protocol, ReturnType<typeof beginnings>>> = {
  2: beginnings('*'),
  3: beginnings('>'),
};

/** The fast path for message pushes. `pattern` (for `pmessage` only) and `channel` are bytes as latin1 strings. */
export function encodeMessage(
  name: MessageName,
  pattern: string | null,
  channel: string,
  data: Uint8Array,
  protocol: Protocol,
): Buffer {
  const begin = BEGINNINGS[protocol][name];
  const matched = pattern === null ? '' : `${pattern.length}\r\n${pattern}\r\n$`;
  const length = `${channel.length}\r\n`;
  const middle = `\r\n$${data.length}\r\n`;
  const ofTexts = begin.length + matched.length + length.length + channel.length + middle.length;
  const bytes = Buffer.allocUnsafe(ofTexts + data.length + 2);
  let at = put(bytes, 0, begin);
  if (pattern !== null) at = put(bytes, at, matched);
  at = put(bytes, at, length);
  at = put(bytes, at, channel);
  at = put(bytes, at, middle);
  bytes.set(data, at);
  at += data.length;
  bytes[at] = CR;
  bytes[at + 1] = LF;
  return bytes;
}

/** Writes latin1 text and returns the end offset. For short strings, a loop is faster than a native call. */
function put(bytes: Buffer, from: number, text: string): number {
  for (let i = 0; i < text.length; i++) bytes[from + i] = text.charCodeAt(i);
  return from + text.length;
}
