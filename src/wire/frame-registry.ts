/**
 * Loads the frame kinds from proto/peer.proto, with the field number, lane and reflection-based codec of each. Adding a
 * frame requires no change to this file. The hot-path frames have generated codecs in fast-codec.ts.
 */
import { loadSync, type MessageTypeDefinition } from '@grpc/proto-loader';
import type { Frame, Relay } from '../core/frames/index.js';
import { packagePath } from '../runtime/package-path.js';
import { MalformedBatch, UnknownEnumValue } from './protobuf.js';

/** The frames that open and close a link. The transport does not pass them to the core. */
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
  | { readonly kind: 'welcome'; readonly nodeId: string; readonly proof: Uint8Array; readonly maxFrameBytes: number }
  | { readonly kind: 'join'; readonly link: number; readonly proof: Uint8Array; readonly maxFrameBytes: number }
  | { readonly kind: 'batchPart'; readonly data: Uint8Array; readonly isLast: boolean; readonly maxFrameBytes: number }
  | { readonly kind: 'closing'; readonly reason: string };

export type WireFrame = Frame | LinkFrame;
export type WireLane = 'data' | 'control' | 'link';

/** Called for each frame or member record that is skipped because it comes from a newer version. */
export type OnSkipped = (cause: string) => void;

export interface Kind {
  readonly name: WireFrame['kind'];
  readonly number: number;
  readonly lane: WireLane;
  /** Encodes the frame's message without the enclosing `Frame`. */
  encode(frame: WireFrame): Buffer;
  /** Throws MalformedBatch if a field is missing or truncated, or has an unknown enum value. */
  decode(bytes: Buffer, onSkipped: OnSkipped): WireFrame;
}

/** A field descriptor from proto-loader. */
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
type Check<T> = (value: T, onSkipped: OnSkipped) => void;

const PACKAGE = 'lumesh.peer';
export const PROTO_FILE = packagePath('proto/peer.proto');
const definitions = loadSync(PROTO_FILE, { longs: Number, enums: String, defaults: true, arrays: true });

const CHECKS = new Map<string, Check<Value>>();

/** The frame kinds, indexed by field number and by name. */
export const KINDS: readonly (Kind | undefined)[] = [];
export const KIND_OF: ReadonlyMap<string, Kind> = new Map();
for (const field of messageType('Frame').field) {
  const kind = kindOf(field);
  (KINDS as (Kind | undefined)[])[kind.number] = kind;
  (KIND_OF as Map<string, Kind>).set(kind.name, kind);
}

/**
 * Compiles all codecs before the node joins. The protobuf library would otherwise compile each on first use and delay
 * that frame.
 */
export function prepareCodecs(): void {
  // Enums have no codec.
  const codecs = Object.values(definitions) as Partial<MessageTypeDefinition<object, object>>[];
  for (const { serialize, deserialize } of codecs) if (serialize) deserialize?.(serialize({}));
}

/** Returns the lane for a frame number, as specified in peer.proto. */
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
    decode: (bytes, onSkipped) => {
      let value: Value;
      try {
        value = codec.deserialize(bytes) as Value;
      } catch (error) {
        throw new MalformedBatch(`${name}: ${(error as Error).message}`);
      }
      check(value, onSkipped);
      value.kind = name;
      if (name === 'relay') unwrapRelay(value, onSkipped);
      return value as unknown as WireFrame;
    },
  };
}

/** Wraps each relayed frame in a `Frame`, an object with one field that is named after the kind. */
function wrapRelay(relay: Relay): object {
  return { ...relay, frames: relay.frames.map((frame) => ({ [frame.kind]: frame })) };
}

/** Frames that this version cannot interpret are skipped, as they are on a direct link. */
function unwrapRelay(relay: Value, onSkipped: OnSkipped): void {
  relay.frames = (relay.frames as Value[]).flatMap((wrapped) => {
    const name = Object.keys(wrapped)[0];
    const kind = KIND_OF.get(name);
    if (kind === undefined) {
      onSkipped('a relayed frame has an unknown number');
      return [];
    }
    if (kind.lane !== relay.lane || name === 'relay')
      throw new MalformedBatch(`unexpected ${name} frame inside a relay frame`);
    const frame = wrapped[name] as Value;
    if (!isUnderstood(CHECKS.get(name)!, frame, onSkipped)) return [];
    frame.kind = name;
    return [frame];
  });
}

/** Runs `check` and returns false if it finds an unknown enum value. Other faults are thrown. */
function isUnderstood<T>(check: Check<T>, value: T, onSkipped: OnSkipped): boolean {
  try {
    check(value, onSkipped);
    return true;
  } catch (error) {
    if (!(error instanceof UnknownEnumValue)) throw error;
    onSkipped(error.message);
    return false;
  }
}

function messageType(name: string): Message {
  return definitions[`${PACKAGE}.${name}`].type as Message;
}

/**
 * Builds a validator for a message. Protobuf allows missing nested messages and unknown enum values, but the frame
 * types do not.
 */
function checkOf(message: Message, path: string): Check<Value> {
  const checks = message.field.flatMap((field): Check<Value>[] => {
    const where = `${path}.${field.name}`;
    const check = checkOfField(field, message, where);
    if (check === null) return [];
    if (field.label !== 'LABEL_REPEATED') return [(value, onSkipped) => check(value[field.name], onSkipped)];
    if (field.typeName !== 'MemberRecord')
      return [(value, onSkipped) => (value[field.name] as unknown[]).forEach((element) => check(element, onSkipped))];
    // Member records are piggybacked on probes and announcements, which must still be answered if one record is unusable.
    return [
      (value, onSkipped) => {
        value[field.name] = (value[field.name] as unknown[]).filter((record) => isUnderstood(check, record, onSkipped));
      },
    ];
  });
  return (value, onSkipped) => {
    for (const check of checks) check(value, onSkipped);
  };
}

function checkOfField(field: Field, within: Message, where: string): Check<unknown> | null {
  if (field.type === 'TYPE_ENUM') {
    return (value) => {
      if (typeof value !== 'string') throw new UnknownEnumValue(where, value);
    };
  }
  // unwrapRelay validates a relayed Frame once its kind is known.
  if (field.type !== 'TYPE_MESSAGE' || field.typeName === 'Frame') return null;
  const nested = within.nestedType.find((type) => type.name === field.typeName) ?? messageType(field.typeName);
  const check = checkOf(nested, where);
  return (value, onSkipped) => {
    if (value === null || value === undefined) throw new MalformedBatch(`${where} is missing`);
    check(value as Value, onSkipped);
  };
}
