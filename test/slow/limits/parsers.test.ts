/**
 * Fuzzes the project's own parsers of client and backend input. The parsers for RESP, peer frames, Lua's JSON and patterns, and
 * the fast paths for publishes have fuzz tests next to their other tests.
 */
import { deepStrictEqual, equal, ok } from 'node:assert';
import { isIP } from 'node:net';
import t from 'tap';
import { compileTagsFilter } from '../../../src/adapters/centrifuge/tags-filter.js';
import { Malformed } from '../../../src/adapters/centrifuge/wire/frames.js';
import { readJson } from '../../../src/adapters/centrifuge/wire/json.js';
import { readProtobuf } from '../../../src/adapters/centrifuge/wire/protobuf.js';
import { Glob } from '../../../src/adapters/redis/glob.js';
import { GrpcFrameDecoder } from '../../../src/api/grpc/frame-decoder.js';
import { depthProblem, parseBigIntJson, stringifyBigIntJson } from '../../../src/core/util/bigint-json.js';
import { itemTexts, memberText, memberTexts } from '../../../src/core/util/raw-json.js';
import { MeshError } from '../../../src/errors.js';
import { formatEventId, parseEventId } from '../../../src/listeners/sse/encoding.js';
import { readEventRequest } from '../../../src/listeners/sse/request.js';
import { selectOffer } from '../../../src/listeners/websocket/compression.js';
import { readProxyHeader } from '../../../src/net/proxy-protocol.js';
import { TrustedProxies } from '../../../src/net/trusted-proxies.js';
import fc from '../../support/property.js';

function fuzz<T>(name: string, input: fc.Arbitrary<T>, check: (value: T) => void): void {
  t.test(`Fuzzing: ${name}`, async (t) => t.resolves(fc.assert(fc.property(input, check), { numRuns: 1000 })));
}

/** Valid inputs in which a few ranges are removed, repeated or replaced by random bytes. */
function mutated(...samples: string[]): fc.Arbitrary<Buffer> {
  const edit = fc.tuple(fc.nat(), fc.nat(6), fc.option(fc.uint8Array({ maxLength: 2 }), { freq: 2 }));
  return fc.tuple(fc.constantFrom(...samples), fc.array(edit, { maxLength: 3 })).map(([sample, edits]) =>
    edits.reduce(
      (bytes, [position, length, replacement]) => {
        const at = position % (bytes.length + 1);
        const middle = replacement ?? bytes.subarray(at, at + 2 * length);
        return Buffer.concat([bytes.subarray(0, at), middle, bytes.subarray(at + length)]);
      },
      Buffer.from(sample, 'latin1'),
    ),
  );
}
const mutatedText = (...samples: string[]): fc.Arbitrary<string> => mutated(...samples).map(String);

/** Returns null if `parse` throws the expected type of error. */
function orRefused<T>(type: abstract new (...args: never[]) => unknown, parse: () => T): T | null {
  try {
    return parse();
  } catch (error) {
    if (error instanceof type) return null;
    throw error;
  }
}

const awkwardText = fc.string({ unit: fc.constantFrom(...'"\\{}[],: \n\u2028aé') });
const jsonValue = fc.oneof(fc.jsonValue(), awkwardText, fc.dictionary(awkwardText, fc.array(awkwardText)));
const indent = fc.constantFrom('', ' ', '\t\r\n');

fuzz(
  'raw JSON returns the text of each member and item',
  fc.tuple(fc.dictionary(awkwardText, jsonValue), indent),
  ([object, space]) => {
    const text = space + JSON.stringify(object, null, space);
    const parsed = JSON.parse(text);
    deepStrictEqual([...memberTexts(text).keys()], Object.keys(parsed));
    for (const name of Object.keys(parsed)) deepStrictEqual(JSON.parse(memberText(text, [name])), parsed[name]);
    const items = itemTexts(JSON.stringify(Object.values(parsed), null, space));
    deepStrictEqual(
      items.map((item) => JSON.parse(item)),
      Object.values(parsed),
    );
  },
);

fuzz(
  'the nesting limit ignores brackets in strings',
  fc.tuple(awkwardText, fc.integer({ min: 998, max: 1002 })),
  ([text, depth]) => {
    const item = JSON.stringify(text);
    equal(depthProblem(`[${item},`.repeat(depth) + item + ']'.repeat(depth)) !== null, depth > 1000);
  },
);

fuzz(
  'large integers survive parsing',
  fc.array(fc.oneof(fc.bigInt(), awkwardText, fc.bigInt().map(String))),
  (values) => {
    const text = stringifyBigIntJson(values);
    equal(stringifyBigIntJson(parseBigIntJson(text)), text);
  },
);

const FILTER =
  '{"op":"and","nodes":[{"key":"k","cmp":"in","vals":["a"]},{"op":"not","nodes":[{"key":"k","cmp":"gt","val":"1.5"}]}]}';
const field = fc.constantFrom(
  'channel',
  'data',
  'subs',
  'since',
  'tf',
  'headers',
  'op',
  'nodes',
  'key',
  'cmp',
  'val',
  'vals',
  '__proto__',
);
const { fields } = fc.letrec((tie) => ({
  fields: fc.dictionary(
    field,
    fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(null, 1, '', 'in', 'eq', 'or'),
      tie('fields'),
      fc.array(tie('fields'), { maxLength: 2 }),
    ),
    { maxKeys: 4 },
  ),
}));
const command = fc.tuple(fc.constantFrom('connect', 'subscribe', 'history', 'publish'), fields);

fuzz(
  'Centrifugo JSON frames are decoded or refused',
  fc.oneof(
    mutated(
      `{"id":1,"connect":{"data":[1],"subs":{"c":{"data":"\\"","tf":${FILTER}}}}}\n{}`,
      '{"id":2,"history":{"since":{"offset":1}}}',
    ),
    command.map(([method, request]) => Buffer.from(JSON.stringify({ id: 1, [method]: request }))),
  ),
  (frame) => {
    for (const { id } of orRefused(Malformed, () => readJson(frame)) ?? []) ok(Number.isInteger(id) && id >= 0);
  },
);

fuzz(
  'Centrifugo protobuf frames are decoded or refused',
  mutated('\x04\x08\x01\x22\x00\x07\x08\x02\x2a\x03\x0a\x01c', '\x0b\x08\x01\x22\x07\x1a\x05\x0a\x01c\x12\x00'),
  (frame) => {
    for (const { id } of orRefused(Malformed, () => readProtobuf(frame)) ?? []) ok(Number.isInteger(id) && id >= 0);
  },
);

fuzz(
  'a tags filter is refused or gives a boolean',
  fc.tuple(
    fc.oneof(
      fields,
      mutatedText(FILTER).map((text) => orRefused(SyntaxError, () => JSON.parse(text))),
    ),
    fc.string(),
  ),
  ([expression, k]) => {
    const filter = compileTagsFilter(expression);
    const message = { channel: 'c', data: Buffer.alloc(0), binary: false, headers: JSON.stringify({ tags: { k } }) };
    ok(typeof filter === 'string' || typeof filter(message) === 'boolean');
  },
);

fuzz(
  'a PROXY header has the same result however it is split',
  mutated(
    'PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\nrest',
    'PROXY TCP6 ::1 ::2 1 2\r\n',
    '\r\n\r\n\0\r\nQUIT\n\x21\x11\x00\x0c123456789012rest',
  ),
  (bytes) => {
    const whole = readProxyHeader(bytes);
    if (whole.is === 'header') ok(whole.length <= bytes.length && (whole.client === null || isIP(whole.client.ip) > 0));
    for (let length = 1; length < bytes.length; length++) {
      const partial = readProxyHeader(bytes.subarray(0, length));
      if (partial.is !== 'more') deepStrictEqual(partial, whole);
    }
  },
);

fuzz(
  'forwarding headers give a valid address',
  fc.tuple(
    mutatedText('', '1.2.3.4, [::1]:80, 10.0.0.1'),
    mutatedText('for="[2001:db8::1]:80";proto=http, for=10.0.0.1'),
  ),
  ([xForwardedFor, forwarded]) => {
    const { ip, port } = new TrustedProxies(['10.0.0.0/8']).clientOf(
      { ip: '10.0.0.9', port: 1 },
      { xForwardedFor, forwarded },
    );
    ok(isIP(ip) > 0 && port >= 0 && port <= 65_535, `${ip} ${port}`);
  },
);

const EVENT_ID = formatEventId([{ epoch: 'a1b2-3', offset: 12 }, null]);
fuzz(
  'an SSE request is refused or has a position for each channel',
  fc.tuple(mutatedText('channel=a&channel=%C3%A9&positions=true'), mutatedText(EVENT_ID)),
  ([query, id]) => {
    const request = readEventRequest(query, id, 2);
    if (typeof request === 'string' || !Array.isArray(request.places)) return;
    equal(request.places.length, request.channels.length);
    deepStrictEqual(parseEventId(formatEventId(request.places), request.channels.length), request.places);
  },
);

fuzz(
  'only an acceptable compression offer is selected',
  mutatedText('permessage-deflate; server_max_window_bits=9, permessage-deflate'),
  (header) => {
    const offer = selectOffer(header);
    ok(offer === '' || (header.includes(offer) && !/,|server_max_window_bits/.test(offer)));
  },
);

fuzz(
  'gRPC messages are the same however they are split',
  fc.tuple(mutated('\0\0\0\0\x03abc\0\0\0\0\0\0\0\0\0\x01d'), fc.integer({ min: 1, max: 9 })),
  ([bytes, size]) => {
    const decode = (chunkBytes: number): string[] => {
      const decoder = new GrpcFrameDecoder(100, 'gzip');
      const lengths: string[] = [];
      const end = orRefused(MeshError, () => {
        for (let at = 0; at < bytes.length; at += chunkBytes) {
          decoder.push(bytes.subarray(at, at + chunkBytes));
          for (let reader = decoder.next(); reader !== null; reader = decoder.next())
            lengths.push(String(reader.end - reader.at));
        }
        return 'complete';
      });
      return [...lengths, String(end)];
    };
    deepStrictEqual(decode(size), decode(bytes.length));
  },
);

const globText = fc.array(fc.constantFrom('a', 'b', '*', '?', '[ab]', '[^a]', '[a-b]'), { maxLength: 8 });
fuzz(
  'a Redis pattern matches like its regular expression',
  fc.tuple(globText, fc.stringMatching(/^[abc]{1,6}$/)),
  ([steps, name]) => {
    const expression = new RegExp(`^${steps.join('').replaceAll('?', '.').replaceAll('*', '.*')}$`);
    equal(new Glob(Buffer.from(steps.join(''))).matches(Buffer.from(name)), expression.test(name));
  },
);
