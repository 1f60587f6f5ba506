/**
 * The kinds of frames, read from proto/peer.proto: which number each has on the wire, on which lane it travels, and a codec
 * for it by reflection. A new frame is a new message in the proto file and nothing here. The few kinds that are as many as
 * the messages that a mesh carries are written by hand, in fast-codec.ts.
 */
import { loadSync, type MessageTypeDefinition } from '@grpc/proto-loader';
import type { Frame, Relay } from '../core/frames/index.js';
import { packagePath } from '../runtime/package-path.js';
import { MalformedBatch, UnknownEnumValue } from './protobuf.js';

/** What the links say to each other before a link is open, and last. The core never sees these. */
export type LinkFrame =
  | {
      readonly kind: 'greeting';
      readonly version: number;
      readonly cluster: string;
      readonly nodeId: string;
      readonly nonce: Uint8Array;
    }
  | {
      readonly kind: 'challenge';
      readonly nonce: Uint8Array;
      readonly link: number;
    }
  | { readonly kind: 'proof'; readonly proofs: readonly Uint8Array[] }
  | { readonly kind: 'welcome'; readonly nodeId: string; readonly proof: Uint8Array }
  | { readonly kind: 'join'; readonly link: number; readonly proof: Uint8Array }
  | { readonly kind: 'closing'; readonly reason: string };

export type WireFrame = Frame | LinkFrame;
export type WireLane = 'data' | 'control' | 'link';

export interface Kind {
  readonly name: WireFrame['kind'];
  readonly number: number;
  readonly lane: WireLane;
  /** The frame's message, without the frame around it. */
  encode(frame: WireFrame): Buffer;
  /** Throws MalformedBatch when a part is missing, cut off or of no known value. */
  decode(bytes: Buffer): WireFrame;
}

/** A field of a message, as proto-loader describes it. */
interface Field {
  readonly name: string;
  readonly number: number;
  readonly label: string;
  readonly type: string;
  readonly typeName: string;
}
interface Message {
  readonly name: string;
  readonly field: readonly Field[];
  readonly nestedType: readonly Message[];
}
type Value = Record<string, unknown>;

const PACKAGE = 'lumesh.peer';
export const PROTO_FILE = packagePath('proto/peer.proto');
const definitions = loadSync(PROTO_FILE, { longs: Number, enums: String, defaults: true, arrays: true });

const CHECKS = new Map<string, (value: Value) => void>();

/** Number of a frame's field → its kind, and name → kind. */
export const KINDS: readonly (Kind | undefined)[] = [];
export const KIND_OF: ReadonlyMap<string, Kind> = new Map();
for (const field of messageType('Frame').field) {
  const kind = kindOf(field);
  (KINDS as (Kind | undefined)[])[kind.number] = kind;
  (KIND_OF as Map<string, Kind>).set(kind.name, kind);
}

/**
 * Protobuf's library writes the code for a type when the first message of it comes: 1 ms each. Done before this node joins, no channel
 * waits for it.
 */
export function prepareCodecs(): void {
  // Enumerations have no codec.
  const codecs = Object.values(definitions) as Partial<MessageTypeDefinition<object, object>>[];
  for (const { serialize, deserialize } of codecs) if (serialize) deserialize?.(serialize({}));
}

/** Where a frame's number belongs; stated in peer.proto. */
export function laneOfNumber(number: number): WireLane {
  if (number < 16 || number >= 64) return 'data';
  return number < 48 ? 'control' : 'link';
}

function kindOf(field: Field): Kind {
  const name = field.name as Kind['name'];
  const codec = definitions[`${PACKAGE}.${field.typeName}`] as MessageTypeDefinition<object, object>;
  const check = checkOf(messageType(field.typeName), name);
  CHECKS.set(name, check);
  return {
    name,
    number: field.number,
    lane: laneOfNumber(field.number),
    encode: (frame) => codec.serialize(frame.kind === 'relay' ? wrapRelay(frame) : frame),
    decode: (bytes) => {
      let value: Value;
      try {
        value = codec.deserialize(bytes) as Value;
      } catch (error) {
        throw new MalformedBatch(`${name}: ${(error as Error).message}`);
      }
      check(value);
      value.kind = name;
      if (name === 'relay') unwrapRelay(value);
      return value as unknown as WireFrame;
    },
  };
}

/** A relayed frame is a `Frame` on the wire: an object whose one field is named after its kind. */
function wrapRelay(relay: Relay): object {
  return { ...relay, frames: relay.frames.map((frame) => ({ [frame.kind]: frame })) };
}

/** Frames that this version cannot interpret are skipped, as they are on a direct link. */
function unwrapRelay(relay: Value): void {
  relay.frames = (relay.frames as Value[]).flatMap((wrapped) => {
    const name = Object.keys(wrapped)[0];
    const kind = KIND_OF.get(name);
    if (kind === undefined) return [];
    if (kind.lane !== relay.lane || name === 'relay') throw new MalformedBatch(`relay: a ${name} frame in it`);
    const frame = wrapped[name] as Value;
    if (!isUnderstood(CHECKS.get(name)!, frame)) return [];
    frame.kind = name;
    return [frame];
  });
}

/** Runs `check` and returns false if it finds an unknown enum value. Other faults are thrown. */
function isUnderstood<T>(check: (value: T) => void, value: T): boolean {
  try {
    check(value);
    return true;
  } catch (error) {
    if (error instanceof UnknownEnumValue) return false;
    throw error;
  }
}

function messageType(name: string): Message {
  return definitions[`${PACKAGE}.${name}`].type as Message;
}

/** Protobuf lets a sender leave out messages and send unknown enum values; a frame with either would not be of its type. */
function checkOf(message: Message, path: string): (value: Value) => void {
  const checks = message.field.flatMap((field) => {
    const where = `${path}.${field.name}`;
    const check = checkOfField(field, message, where);
    if (check === null) return [];
    if (field.label !== 'LABEL_REPEATED') return [(value: Value) => check(value[field.name])];
    if (field.typeName !== 'MemberRecord') return [(value: Value) => (value[field.name] as unknown[]).forEach(check)];
    // Member records are piggybacked on probes and announcements, which must still be answered if one record is unusable.
    return [
      (value: Value) => {
        value[field.name] = (value[field.name] as unknown[]).filter((record) => isUnderstood(check, record));
      },
    ];
  });
  return (value) => {
    for (const check of checks) check(value);
  };
}

function checkOfField(field: Field, within: Message, where: string): ((value: unknown) => void) | null {
  if (field.type === 'TYPE_ENUM') {
    return (value) => {
      if (typeof value !== 'string') throw new UnknownEnumValue(where, value);
    };
  }
  // A relayed Frame is checked by its own kind, when its kind is known.
  if (field.type !== 'TYPE_MESSAGE' || field.typeName === 'Frame') return null;
  const nested = within.nestedType.find((type) => type.name === field.typeName) ?? messageType(field.typeName);
  const check = checkOf(nested, where);
  return (value) => {
    if (value === null || value === undefined) throw new MalformedBatch(`${where} is missing`);
    check(value as Value);
  };
}
