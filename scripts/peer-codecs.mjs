/**
 * Generates src/wire/fast-codec.ts, the codecs of the frequent peer frames, from proto/peer.proto. It supports only the
 * field types that those frames use, and fails on any other.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import protobuf from 'protobufjs';

const OUTPUT = 'src/wire/fast-codec.ts';
const INTERFACES = 'src/core/frames';

/** The frames that get a codec. All others use the protobuf library (src/wire/frame-registry.ts). */
const KINDS = [
  'publish',
  'publishAck',
  'rpcRequest',
  'rpcResponse',
  'append',
  'appended',
  'replicate',
  'replicateAck',
  'durableBatch',
];

/** The expressions that read special fields. Recurring strings are interned, and `names.next` also validates them. */
const READERS = {
  'Publish.channel': 'names.next(reader)',
  'Publish.epoch': 'names.epochs.next(reader)',
  'Append.channel': 'names.next(reader)',
  'Appended.epoch': 'names.epochs.next(reader)',
  'Replicate.channel': 'names.next(reader)',
  'Replicate.epoch': 'names.epochs.next(reader)',
  // ReplicaSummary.channel occurs once per term, so interning it would only evict the active names.
  'LogSegment.channel': 'names.stored.next(reader)',
  // The value stays in memory with its channel, where a view would retain the whole batch.
  'Attachment.value': 'reader.view().slice()',
};

/** The conditions under which a decoded frame is malformed, each with the expression of its error message. */
const FAULTS = {
  Publish: ["channel === ''", "'publish frame has no channel'"],
  Append: ["channel === ''", "'append frame has no channel'"],
  Replicate: ["channel === ''", "'replicate frame has no channel'"],
  PublishAck: ['counts.length % 3 !== 0', `\`publishAck has \${counts.length} counts; expected a multiple of 3\``],
};

const VARINT = 0;
const BYTES = 2;

/** The code for each scalar type. `size` and `write` exclude the tag, and a field is omitted unless `isSet` holds. */
const SCALARS = {
  uint64: {
    wireType: VARINT,
    empty: '0',
    isSet: (value) => `${value} !== 0`,
    size: (value) => `wire.varintLength(${value})`,
    write: (value) => `wire.writeVarint(buffer, at, ${value})`,
    read: 'reader.varint()',
  },
  bool: {
    wireType: VARINT,
    empty: 'false',
    isSet: (value) => value,
    size: () => '1',
    write: () => 'wire.writeVarint(buffer, at, 1)',
    read: 'reader.varint() !== 0',
  },
  string: {
    wireType: BYTES,
    empty: "''",
    isSet: (value) => `${value} !== ''`,
    size: (value) => `wire.stringSize(${value})`,
    write: (value) => `wire.writeString(buffer, at, ${value})`,
    read: 'reader.text()',
  },
  bytes: {
    wireType: BYTES,
    empty: 'wire.NO_BYTES',
    isSet: (value) => `${value}.length !== 0`,
    size: (value) => `wire.prefixedSize(${value}.length)`,
    write: (value) => `wire.writeBytes(buffer, at, ${value})`,
    read: 'reader.view()',
  },
};

const PACKED = {
  ...SCALARS.bytes,
  size: (value) => `wire.prefixedSize(wire.packedLength(${value}))`,
  write: (value) => `wire.writePacked(buffer, at, ${value})`,
};

const isEnum = (field) => field.resolvedType instanceof protobuf.Enum;
const isMessage = (field) => field.resolvedType instanceof protobuf.Type;
const isPacked = (field) => field.repeated && field.type === 'uint64';
const readerOf = (field) => READERS[`${field.parent.name}.${field.name}`];
const valuesOf = (field) => `${field.name.toUpperCase()}_VALUES`;
const byNumber = (type) => type.fieldsArray.toSorted((a, b) => a.id - b.id);
const block = (lines, depth = 1) => lines.map((line) => `${'  '.repeat(depth)}${line}`).join('\n');

/** Returns true if the message, or one that it contains, has an interned field. */
const usesNames = (type) =>
  type.fieldsArray.some((field) =>
    isMessage(field) ? usesNames(field.resolvedType) : readerOf(field)?.startsWith('names.'),
  );

const readCall = (type, stop) => `read${type.name}(reader, ${stop}${usesNames(type) ? ', names' : ''})`;

/** Returns the code for the type of a field, in the form of `SCALARS`. */
function codeOf(field) {
  const { type, repeated, resolvedType } = field;
  const unsupported = (what) => new Error(`cannot generate a codec for ${field.fullName}: ${what} is unsupported`);
  if (field.map || field.partOf) throw unsupported('a map, oneof or optional field');
  if (isPacked(field)) return PACKED;
  if (isMessage(field) && repeated)
    return {
      wireType: BYTES,
      size: (value) => `wire.prefixedSize(sizeOf${type}(${value}))`,
      write: (value) => `write${type}(buffer, wire.writeVarint(buffer, at, sizeOf${type}(${value})), ${value})`,
      read: readCall(resolvedType, 'reader.span()'),
    };
  if (isEnum(field) && !repeated)
    return {
      ...SCALARS.uint64,
      isSet: (value) => `${value} !== '${resolvedType.valuesById[0]}'`,
      size: (value) => SCALARS.uint64.size(`${valuesOf(field)}.indexOf(${value})`),
      write: (value) => SCALARS.uint64.write(`${valuesOf(field)}.indexOf(${value})`),
    };
  if (type in SCALARS && (!repeated || type === 'string')) return SCALARS[type];
  throw unsupported(repeated ? `repeated ${type}` : `a single ${type}`);
}

const tagOf = (field, wireType = codeOf(field).wireType) => field.id * 8 + wireType;
const tagBytesOf = (field) => [...protobuf.Writer.create().uint32(tagOf(field)).finish()];

/** Returns a line for each field, which runs a statement for each of the field's values that is sent. */
function eachValue(type, statementOf) {
  return byNumber(type).map((field) => {
    const value = `message.${field.name}`;
    if (field.repeated && !isPacked(field))
      return `for (let i = 0; i < ${value}.length; i++) ${statementOf(field, `${value}[i]`)}`;
    return `if (${codeOf(field).isSet(value)}) ${statementOf(field, value)}`;
  });
}

function encoderOf(type) {
  const sizes = eachValue(
    type,
    (field, value) => `size += ${tagBytesOf(field).length} + ${codeOf(field).size(value)};`,
  );
  const writes = eachValue(type, (field, value) => {
    const tag = tagBytesOf(field).map((byte) => `buffer[at++] = ${byte};`);
    return `{ ${tag.join(' ')} at = ${codeOf(field).write(value)}; }`;
  });
  return `function sizeOf${type.name}(message: ${type.name}): number {
${block(['let size = 0;', ...sizes, 'return size;'])}
}

function write${type.name}(buffer: Buffer, start: number, message: ${type.name}): number {
${block(['let at = start;', ...writes, 'return at;'])}
}`;
}

/** Returns the parts of a decoder for one field: its variable, its cases in the switch on the tag, and its property. */
function decoderPartsOf(field, path, isFrame) {
  const { name } = field;
  const code = codeOf(field);
  const read = readerOf(field) ?? code.read;
  const on = (statement, tag = tagOf(field)) => `case ${tag}: ${statement}; break;`;
  if (isPacked(field))
    return [
      `const ${name}: number[] = [];`,
      [on(`reader.packed(${name})`), on(`${name}.push(reader.varint())`, tagOf(field, VARINT))],
      name,
    ];
  if (field.repeated)
    return [
      `let ${name}: readonly ${field.type}[] = wire.NO_ELEMENTS;`,
      [on(`${name} = wire.added(${name}, ${read})`)],
      name,
    ];
  if (!isEnum(field)) return [`let ${name} = ${code.empty};`, [on(`${name} = ${read}`)], name];
  const lookUp = (number) => `wire.enumValue(${valuesOf(field)}, ${number}, '${path}.${name}')`;
  // An unknown value skips the frame. A frame's own enum is looked up last, so a malformed frame still closes the link.
  if (isFrame) return [`let ${name} = 0;`, [on(`${name} = ${read}`)], `${name}: ${lookUp(name)}`];
  const variable = `let ${name}: ${field.parent.name}['${name}'] = ${valuesOf(field)}[0];`;
  return [variable, [on(`${name} = ${lookUp(read)}`)], name];
}

/** `path` is the kind of a frame, or the fields that lead from a frame to a nested message. */
function decoderOf(type, path) {
  const isFrame = KINDS.includes(path);
  const parts = type.fieldsArray.map((field) => decoderPartsOf(field, path, isFrame));
  const overrun = ['reader.at !== stop', `'${type.name} exceeds its declared length'`];
  const faults = [isFrame ? undefined : overrun, FAULTS[type.name]].filter(Boolean);
  const properties = [...(isFrame ? [`kind: '${path}'`] : []), ...parts.map(([, , property]) => property)];
  const names = usesNames(type) ? ', names: ChannelInterner' : '';
  return `function read${type.name}(reader: wire.ByteReader, stop: number${names}): ${type.name} {
${block(parts.map(([variable]) => variable))}
  while (reader.at < stop) {
    const tag = reader.varint();
    switch (tag) {
${block([...parts.flatMap(([, cases]) => cases), 'default: reader.skip(tag);'], 3)}
    }
  }
${block([...faults.map(([test, text]) => `if (${test}) throw new wire.MalformedBatch(${text});`), `return { ${properties.join(', ')} };`])}
}`;
}

/** Returns the constant that lists the values of an enum field in the order of their numbers. */
function enumOf(field) {
  const { values, fullName } = field.resolvedType;
  if (Object.values(values).some((number, i) => number !== i))
    throw new Error(`cannot generate a codec for ${fullName}: its values must be numbered consecutively from 0`);
  const names = Object.keys(values).map((name) => `'${name}'`);
  return `const ${valuesOf(field)}: readonly ${field.parent.name}['${field.name}'][] = [${names.join(', ')}];`;
}

/** Returns the imports of the interfaces, against which the compiler checks each codec. */
function importsOf(types) {
  return readdirSync(INTERFACES)
    .sort()
    .flatMap((file) => {
      const text = readFileSync(`${INTERFACES}/${file}`, 'utf8');
      const names = types.map(({ name }) => name).filter((name) => text.includes(`export interface ${name} `));
      const module = `../core/frames/${file.replace(/ts$/, 'js')}`;
      return names.length === 0 ? [] : [`import type { ${names.sort().join(', ')} } from '${module}';`];
    });
}

function dispatchersOf(frames) {
  const cases = (lineOf) => block(frames.map(lineOf), 2);
  return `export type FastFrame = ${frames.map(({ type }) => type).join(' | ')};

/** The field numbers in \`Frame\`. */
export const FAST_FRAMES = { ${frames.map(({ name, id }) => `${name}: ${id}`).join(', ')} } as const;

export function isFastFrame(frame: { readonly kind: string }): frame is FastFrame {
  switch (frame.kind) {
${cases(({ name }) => `case '${name}':`)}
      return true;
    default:
      return false;
  }
}

/** Returns the encoded size of the frame's message. */
export function fastSize(frame: FastFrame): number {
  switch (frame.kind) {
${cases(({ name, type }) => `case '${name}': return sizeOf${type}(frame);`)}
  }
}

/** Writes the frame's message at \`start\` and returns the end offset. The buffer must have \`fastSize\` bytes free. */
export function encodeFast(buffer: Buffer, start: number, frame: FastFrame): number {
  switch (frame.kind) {
${cases(({ name, type }) => `case '${name}': return write${type}(buffer, start, frame);`)}
  }
}

/** Decodes a frame's message, which ends at \`reader.end\`. Returns null if this file has no codec for the number. */
export function decodeFast(number: number, reader: wire.ByteReader, names: ChannelInterner): FastFrame | null {
  switch (number) {
${cases(({ id, resolvedType }) => `case ${id}: return ${readCall(resolvedType, 'reader.end')};`)}
    default: return null;
  }
}`;
}

/** Returns the text of the generated file for the text of proto/peer.proto. */
export function peerCodecs(proto) {
  const { fields } = protobuf.parse(proto).root.resolveAll().lookupType('lumesh.peer.Frame');
  const frames = KINDS.map((kind) => fields[kind]);
  const paths = new Map(frames.map(({ resolvedType, name }) => [resolvedType, name]));
  // The loop also visits the messages that it adds.
  for (const [type, path] of paths)
    for (const { resolvedType, name } of type.fieldsArray.filter(isMessage))
      if (!paths.has(resolvedType)) paths.set(resolvedType, `${path}.${name}`);
  const types = [...paths.keys()];
  const enums = types.flatMap((type) => type.fieldsArray.filter(isEnum));
  return `/**
 * Generated from proto/peer.proto by \`node scripts/peer-codecs.mjs\`. Do not edit.
 *
 * The codecs of the frequent frames. A payload is copied once when it is encoded. A decoded payload is a view of the
 * batch buffer, which is never reused.
 */
// biome-ignore-all format: the generator writes one line for each field.

${importsOf(types).join('\n')}
import * as wire from './protobuf.js';
import type { ChannelInterner } from './string-interner.js';

${enums.map(enumOf).join('\n')}

${dispatchersOf(frames)}

${types.map((type) => `${encoderOf(type)}\n\n${decoderOf(type, paths.get(type))}`).join('\n\n')}
`;
}

if (process.argv[1] === import.meta.filename)
  writeFileSync(OUTPUT, peerCodecs(readFileSync('proto/peer.proto', 'utf8')));
