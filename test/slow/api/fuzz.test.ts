/**
 * Sends random input to every API transport and checks that it gets a documented error and that the node keeps serving.
 */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import t from 'tap';
import { ERRORS } from '../../../src/errors.js';
import { type Client, type Live, live } from '../../api/live.js';
import fc from '../../support/property.js';

const CODES = new Set<number>(Object.values(ERRORS).map(({ code }) => code));
const RUNS = 300;

const hugeNumber = fc.constantFrom(1e308, -1e308, 2 ** 53, 2 ** 64, 5e-324, -0);
const value = fc.oneof(fc.jsonValue({ maxDepth: 4 }), hugeNumber, fc.string({ unit: 'binary', maxLength: 40 }));
const likely = fc.constantFrom<unknown>('c', 'user:1', '6442450944000000001', 2 ** 62, 'text', 'binary', 'close', []);
const params = fc.record(
  {
    c: fc.oneof(likely, value),
    d: fc.oneof(likely, value),
    t: fc.oneof(likely, value),
    f: fc.oneof(likely, value),
    a: value,
  },
  { requiredKeys: [] },
);

/** Returns true if the text is a result or a documented error other than an internal one. */
function isAnswer(text: string): boolean {
  const answer = JSON.parse(text);
  if (answer.E === null) return 'r' in answer;
  return CODES.has(answer.E?.c) && answer.E.c !== 500 && typeof answer.E.m === 'string' && answer.E.m !== '';
}

async function stillServes({ answer }: Live): Promise<boolean> {
  const [status] = await answer('/v1/mesh/publish', { c: 'c', d: 'x' });
  return status === 200;
}

t.test('API fuzzing: HTTP handles random parameters', async (t) => {
  const running = await live(t);
  const paths = ['/v1/mesh/publish', '/v1/mesh/send', '/v1/conn/call', '/v1/mesh/broadcast'];
  await fc.assert(
    fc.property(fc.constantFrom(...paths), fc.oneof(params, value), async (path, body) => {
      const [status, text] = await running.answer(path, body);
      return isAnswer(text) && (status === 200) === (JSON.parse(text).E === null);
    }),
    { numRuns: RUNS },
  );
  t.ok(await stillServes(running));
});

t.test('API fuzzing: HTTP rejects random bytes in the body', async (t) => {
  const running = await live(t);
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), async (bytes) => {
      const response = await fetch(`${running.url}/v1/mesh/publish`, { method: 'POST', body: bytes });
      return response.status === 400 && isAnswer(await response.text());
    }),
    { numRuns: RUNS },
  );
  t.ok(await stillServes(running));
});

t.test('API fuzzing: WebSocket handles random calls and text', async (t) => {
  const running = await live(t);
  const client = await running.socket();
  const methods = [
    'mesh.publish',
    'mesh.send',
    'conn.call',
    'mesh.broadcast',
    'queue.unpop',
    'queue.ack',
    'nodes',
    'channel',
    'version',
  ];
  const message = fc.record({ m: fc.oneof(fc.constantFrom(...methods), value), p: fc.oneof(params, value), i: value });
  const text = fc.oneof(
    message.map((m) => JSON.stringify(m)),
    fc.string({ unit: 'binary' }),
    fc.json(),
  );
  await fc.assert(
    fc.property(text, async (sent) => (sent === 'ping' ? true : isAnswer(await client.request(sent)))),
    { numRuns: RUNS },
  );
  t.equal(await client.request('ping'), 'pong');
});

t.test('API fuzzing: WebSocket handles random topic and channel lists', async (t) => {
  const running = await live(t);
  await fc.assert(
    fc.property(fc.oneof(value, fc.array(fc.string(), { maxLength: 5 })), async (list) => {
      const client: Client = await running.socket();
      const answers = [
        await client.request({ m: 'queue.pop', p: { t: list } }),
        await client.request({ m: 'mesh.subscribe', p: { c: list } }),
        await client.request({ m: 'mesh.psubscribe', p: { p: list } }),
      ];
      client.ws.terminate();
      return answers.every(isAnswer);
    }),
    { numRuns: 60 },
  );
  t.ok(await stillServes(running));
});

t.test('API fuzzing: WebSocket handles random binary messages', async (t) => {
  const running = await live(t);
  const client = await running.socket();
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 5, maxLength: 300 }), async (bytes) => {
      client.ws.send(bytes, { binary: true });
      return isAnswer(await client.next());
    }),
    { numRuns: RUNS },
  );
});

t.test('API fuzzing: gRPC returns a documented status for random messages', async (t) => {
  const { api } = await live(t);
  const session = connectHttp2(`http://127.0.0.1:${api.grpcPort}`);
  t.teardown(() => session.destroy());
  // OK, INVALID_ARGUMENT, NOT_FOUND, RESOURCE_EXHAUSTED, UNIMPLEMENTED (compressed) and INTERNAL (truncated).
  const expected = new Set(['0', '3', '5', '8', '12', '13']);
  const methods = ['Publish', 'PublishStream', 'Send'];
  await fc.assert(
    fc.property(
      fc.constantFrom(...methods),
      fc.uint8Array({ maxLength: 80 }),
      fc.boolean(),
      async (method, body, framed) => {
        const stream = session.request({
          ':method': 'POST',
          ':path': `/lumesh.v1.Lumesh/${method}`,
          'content-type': 'application/grpc',
          te: 'trailers',
        });
        let status: string | undefined;
        stream.on('response', (headers) => {
          status ??= headers['grpc-status'] as string | undefined;
        });
        stream.on('trailers', (headers) => {
          status ??= headers['grpc-status'] as string | undefined;
        });
        const frame = Buffer.alloc(5);
        frame.writeUInt32BE(body.length, 1);
        stream.resume();
        // The server keeps waiting for the rest of a truncated message, so the client has to end the call.
        if (framed) stream.end(Buffer.concat([frame, body]));
        else stream.end(body, () => stream.close());
        await once(stream, 'close');
        return status === undefined ? !framed : expected.has(status);
      },
    ),
    { numRuns: 150 },
  );
});

/** Encodes an HTTP/2 frame (RFC 9113, 4.1). */
function frame(type: number, flags: number, stream: number, payload: Uint8Array = new Uint8Array()): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head.set([type, flags], 3);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

/** Encodes a call's headers as HPACK literals (RFC 7541, 6.2.2). */
function headersOf(path: string): Buffer {
  const pseudo = { ':method': 'POST', ':scheme': 'http', ':path': path, ':authority': 'a' };
  const headers = { ...pseudo, 'content-type': 'application/grpc' };
  const texts = Object.entries(headers).map((header) => header.map((text) => [text.length, ...Buffer.from(text)]));
  return Buffer.from(texts.flatMap(([name, value]) => [0, ...name, ...value]));
}

t.test('API fuzzing: gRPC releases calls that are opened and reset in the same packet', async (t) => {
  const { api, answer } = await live(t, { users: [{ username: 'a', password: 'b' }] });
  const paths = ['lumesh.v1.Lumesh/PublishStream', 'lumesh.v1.Lumesh/Subscribe', 'grpc.health.v1.Health/Watch'];
  const [HEADERS, RESET, SETTINGS, WINDOW] = [1, 3, 4, 8];
  const ends: readonly ((stream: number) => Buffer)[] = [
    (stream) => frame(RESET, 0, stream, Buffer.from([0, 0, 0, 0])),
    (stream) => frame(RESET, 0, stream, Buffer.from([0, 0, 0, 8])),
    // A window update of zero is a connection error.
    () => frame(WINDOW, 0, 0, Buffer.alloc(4)),
  ];
  for (const end of ends) {
    const calls = paths.flatMap((path, i) => [frame(HEADERS, 4, 2 * i + 1, headersOf(`/${path}`)), end(2 * i + 1)]);
    const socket = connect(api.grpcPort, '127.0.0.1').resume();
    const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    socket.end(Buffer.concat([preface, frame(SETTINGS, 0, 0), ...calls]));
    await once(socket, 'close');
  }
  t.equal((await answer('/v1/mesh/publish', { c: 'c', d: 'x' }, { authorization: 'Bearer a:b' }))[0], 200);
  t.equal(api.connections().get('grpc'), 0);
});
