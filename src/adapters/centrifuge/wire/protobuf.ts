/** The protobuf format: any number of length-prefixed commands or replies per frame. See proto/centrifuge.proto. */
import { isUtf8 } from 'node:buffer';
import { loadSync, type MessageTypeDefinition } from '@grpc/proto-loader';
import { convertOnce } from '../../../core/util/shared-value.js';
import { lazy } from '../../../runtime/lazy.js';
import { packagePath } from '../../../runtime/package-path.js';
import { ByteReader, varintLength, writeVarint } from '../../../wire/protobuf.js';
import { readStrictly } from '../../../wire/text-encoding.js';
import {
  type Command,
  checkRequest,
  type EmulationRequest,
  EncodedList,
  type Fields,
  Malformed,
  METHODS,
  type Method,
  PONG,
  type Requests,
  SHAPES,
  type Shape,
  sharedMethodOf,
  type Value,
} from './frames.js';
import { Payload } from './payload.js';

const definitions = lazy(() =>
  loadSync(packagePath('proto/centrifuge.proto'), { keepCase: true, longs: Number, defaults: true }),
);
const codecOf = (name: string) =>
  lazy(() => definitions()[`lumesh.centrifuge.${name}`] as MessageTypeDefinition<object, object>);
const commandCodec = codecOf('Command');
const replyCodec = codecOf('Reply');
const publicationCodec = codecOf('Publication');
const emulationCodec = codecOf('EmulationRequest');

type Raw = Readonly<Record<string, unknown>>;

/** Copies a frame and decodes its commands. Throws Malformed. */
export function readProtobuf(frame: Uint8Array): Command[] {
  const reader = new ByteReader(Buffer.from(frame));
  const commands: Command[] = [];
  const { deserialize } = commandCodec();
  while (reader.at < reader.end) {
    const raw = decoded(() => {
      const { buffer, byteOffset, length } = reader.view();
      return readStrictly(deserialize, Buffer.from(buffer, byteOffset, length));
    });
    if (raw instanceof Malformed) throw raw;
    commands.push(commandOf(raw as Raw));
  }
  return commands;
}

/** The library reports malformed input with plain errors, so `decode` must do nothing but decode. */
function decoded(decode: () => object): object | Malformed {
  try {
    return decode();
  } catch (error) {
    return new Malformed(`not protobuf: ${(error as Error).message}`);
  }
}

function commandOf(raw: Raw): Command {
  const id = raw.id as number;
  const method = METHODS.find((name) => raw[name] !== null);
  if (method !== undefined) return { id, method, request: requestOf(method, raw[method] as Raw) };
  if (id === 0) return PONG;
  throw new Malformed('the command has no known method');
}

function requestOf(method: Method, raw: Raw): Requests[Method] {
  checkRequest(method, raw);
  return readMessage(SHAPES[method], raw) as unknown as Requests[Method];
}

/** Reads a decoded message, in which absent fields already have their default values. A 64-bit integer may be a string. */
export function readMessage(shape: Shape, raw: Raw): Record<string, unknown> {
  const request: Record<string, unknown> = {};
  for (const [name, kind] of Object.entries(shape)) {
    const value = raw[name];
    if (kind === 'payload') request[name] = payloadOf(value as Buffer | object | null);
    else if (kind === 'number' || kind === 'count') request[name] = Number(value);
    else if (kind === 'uint64') request[name] = BigInt(value as string);
    else if (kind === 'position' && value) request[name] = { ...value, offset: Number((value as Raw).offset) };
    else if (kind === 'subs') {
      const subs = Object.entries(value as Readonly<Record<string, Raw>>);
      request[name] = Object.fromEntries(subs.map(([channel, sub]) => [channel, requestOf('subscribe', sub)]));
    } else request[name] = value;
  }
  return request;
}

/** Protobuf does not mark bytes as text, so valid UTF-8 is treated as text. A nested message is converted to JSON. */
function payloadOf(data: Buffer | object | null): Payload | null {
  if (data === null) return null;
  if (!Buffer.isBuffer(data)) return Payload.ofText(JSON.stringify(data));
  return data.length === 0 ? null : new Payload(data, !isUtf8(data));
}

/** Decodes an emulation request. Returns null if it is invalid. */
export function readEmulationRequest(body: Uint8Array): EmulationRequest | null {
  const { deserialize } = emulationCodec();
  const request = decoded(() => deserialize(Buffer.from(body)));
  return request instanceof Malformed ? null : (request as EmulationRequest);
}

/** Encodes a length-prefixed reply. */
export function writeProtobuf(fields: Fields): Uint8Array {
  const method = sharedMethodOf(fields);
  if (method === undefined) return withLength([serializeReply(fields)]);
  // Concatenated messages decode as one, so only the ID is encoded for each receiver.
  const result = convertOnce(fields[method], (value) => serializeReply({ [method]: value }), writeProtobuf);
  return withLength([serializeReply({ id: fields.id }), result]);
}

const serializeReply = (fields: Fields): Buffer => replyCodec().serialize(plain(fields) as object);

/** Encodes a publication for an EncodedList. */
export function writePublication(fields: Fields): Uint8Array {
  return publicationCodec().serialize(plain(fields) as object);
}

function withLength(parts: readonly Buffer[]): Uint8Array {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  let at = varintLength(length);
  const frame = Buffer.allocUnsafe(at + length);
  writeVarint(frame, 0, length);
  for (const part of parts) at += part.copy(frame, at);
  return frame;
}

/** Replaces each Payload with its bytes, as the protobuf encoder requires. */
export function plain(value: Value): unknown {
  if (value instanceof Payload) return value.data;
  if (typeof value !== 'object') return value;
  if (value instanceof EncodedList) return value.protobuf;
  if (Array.isArray(value)) return value.map(plain);
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, plain(inner)]));
}
