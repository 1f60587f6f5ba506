/**
 * What a connection is answered with, as values, and their bytes in RESP2 and RESP3. A number is an integer, text and bytes are
 * bulk strings, a list is an array, a Map is RESP3's map (in RESP2 a flat array), null is nothing.
 */

export type Protocol = 2 | 3;

const CR = 13;
const LF = 10;
/** Answers to PUBLISH are mostly among these. */
const SMALL_NUMBERS = Array.from({ length: 1024 }, (_, number) => Buffer.from(`:${number}\r\n`));

export type Reply =
  | Line
  | Push
  | Verbatim
  | number
  | string
  | Uint8Array
  | null
  | readonly Reply[]
  | ReadonlyMap<string, Reply>;

/** A line of text: a status such as `+OK`, or an error such as `-ERR no such thing`. Line breaks in it become blanks. */
export class Line {
  constructor(
    readonly sign: '+' | '-',
    readonly text: string,
  ) {}
}

/** What comes without being asked for: messages, and the answers to SUBSCRIBE and its kin. In RESP2 a plain array. */
export class Push {
  constructor(readonly items: readonly Reply[]) {}
}

/** A text report such as INFO: a verbatim string in RESP3 and a bulk string in RESP2. */
export class Verbatim {
  constructor(readonly text: string) {}
}

export const OK = new Line('+', 'OK');

/** An error; `text` begins with its kind in capitals (`ERR`, `NOAUTH` …). */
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

/** Texts that stand beside each other are encoded in one go. */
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

/** How messages are announced: of a channel, a pattern, a shard channel. */
export type MessageName = 'message' | 'pmessage' | 'smessage';

/** What each begins with, up to the length of the pattern or channel. */
function beginnings(sign: string): Readonly<Record<MessageName, string>> {
  const begin = (name: MessageName) => `${sign}${name === 'pmessage' ? 4 : 3}\r\n$${name.length}\r\n${name}\r\n$`;
  return { message: begin('message'), pmessage: begin('pmessage'), smessage: begin('smessage') };
}
const BEGINNINGS: Readonly<Record<Protocol, ReturnType<typeof beginnings>>> = {
  2: beginnings('*'),
  3: beginnings('>'),
};

/** The commonest push by hand. `pattern`: of a `pmessage`; it and the channel are bytes as latin1. */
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

/** Writes latin1 text, and returns where it ends. Short texts are there before a call into Node.js has begun. */
function put(bytes: Buffer, from: number, text: string): number {
  for (let i = 0; i < text.length; i++) bytes[from + i] = text.charCodeAt(i);
  return from + text.length;
}
