import { once } from 'node:events';
import { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import t from 'tap';
import { createWebSocketServer, ServerWebSocket, type WebSocketEvents } from '../../../src/api/websocket/socket.js';
import { FairScheduler } from '../../../src/flow-control/fair-scheduler.js';
import { frame, upgrade } from '../../raw-web-socket.js';
import { live, raw } from '../live.js';

/** A connection on that stream, before its first byte, and a clock that the test moves. */
function webSocketOn(stream: Duplex, events: Partial<WebSocketEvents> = {}, idleMs = 1_000_000) {
  const clock = { now: 0 };
  const shares = new FairScheduler(() => clock.now);
  const limits = { maxBackpressureBytes: 1000, idleMs };
  const ignored = { message() {}, drained() {}, buffered() {}, tooSlow() {}, silent() {}, closing() {}, closed() {} };
  const webSocket = new ServerWebSocket(stream as Socket, limits, shares, () => clock.now, { ...ignored, ...events });
  const request = new IncomingMessage(stream as Socket);
  request.method = 'GET';
  request.headers = { upgrade: 'websocket', 'sec-websocket-version': '13', 'sec-websocket-key': `${'A'.repeat(22)}==` };
  const start = (unread: Buffer = Buffer.alloc(0)) => webSocket.start(createWebSocketServer(1000), request, unread);
  return { webSocket, start, clock, shares };
}

const nextTurn = () => new Promise<void>((resolve) => setImmediate(resolve));

/** A socket that discards everything written to it. */
const nullSocket = () => new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });

t.test('ServerWebSocket: closes a connection whose client disconnected during authentication', async (t) => {
  const socket = nullSocket();
  socket.push(null);
  await once(socket.resume(), 'end');
  const events: string[] = [];
  const closed = once(socket, 'close');
  webSocketOn(socket, { closing: () => void events.push('closing'), closed: () => void events.push('closed') }).start();
  t.equal(socket.writableEnded, true);
  await closed;
  await nextTurn();
  t.strictSame(events, ['closing', 'closed']);
});

t.test('who does not answer a ping is told so when the idle timeout is over, and not later', async (t) => {
  const written: Buffer[] = [];
  const socket = new Duplex({ read() {}, write: (bytes, _encoding, done) => done(void written.push(bytes)) });
  Object.defineProperty(socket, 'bytesWritten', { get: () => Buffer.concat(written).length });
  const silentAt: number[] = [];
  let tick = 0;
  const { webSocket, start } = webSocketOn(socket, { silent: () => void silentAt.push(tick) }, 10_000);
  start();
  for (tick = 0; tick <= 10_000; tick += 1000) webSocket.tick(tick);
  t.same(silentAt, [10_000]);
  t.match(String(Buffer.concat(written)), /api\.idleTimeoutSeconds/);
  const closed = once(socket, 'close');
  for (; tick <= 20_000; tick += 1000) webSocket.tick(tick);
  await closed;
});

t.test('nothing more is read from a connection whose turn has not come', async (t) => {
  const socket = nullSocket();
  const got: string[] = [];
  const { start, clock, shares } = webSocketOn(socket, { message: (bytes) => void got.push(bytes.toString()) });
  const longWork = () => {
    clock.now += 100;
    return false;
  };
  shares.wake({ runSlice: longWork, endSlice() {} });
  start();
  socket.emit('data', frame(0x81, 'x'));
  t.ok(socket.isPaused());
  t.same(got, [], 'this turn has no time left');
  await nextTurn();
  t.same(got, ['x']);
  t.notOk(socket.isPaused());
});

t.test('of many small messages few are handled at a time, so that others can come in between', async (t) => {
  let messages = 0;
  const { start, clock } = webSocketOn(nullSocket(), {
    message() {
      messages++;
      clock.now += 10;
    },
  });
  start(Buffer.concat(Array<Buffer>(1000).fill(frame(0x81, 'x'))));
  t.ok(messages <= 18, `${messages} at first`);
  while (messages < 1000) {
    const before = messages;
    await nextTurn();
    if (messages - before > 17) t.fail(`${messages - before} at a time`);
  }
});

const BREACHES: readonly (readonly [what: string, bytes: Uint8Array, code: number])[] = [
  ['an unmasked frame', Uint8Array.of(0x81, 0x01, 0x78), 1002],
  ['a reserved bit', frame(0xc1, 'x'), 1002],
  ['a reserved opcode', frame(0x83, 'x'), 1002],
  ['a continuation of nothing', frame(0x80, 'x'), 1002],
  ['text that is not UTF-8', frame(0x81, [0xff]), 1007],
  ['a message far over the limit', Uint8Array.of(0x82, 0xff, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0), 1009],
  ['a close of its own', frame(0x88, [0x0f, 0xa1]), 4001],
  ['a close without a code', frame(0x88), 1000],
];

t.test('breaches of the protocol end the connection with the code that names them', async (t) => {
  const { api } = await live(t, { api: { maxBodyBytes: 1024 } });
  const hello = Buffer.from(upgrade('/ws/v1'));
  // All at once: each waits for a close that its client never answers.
  const ended = BREACHES.map(async ([what, bytes, code]) => {
    const answer = await raw(api.httpPort, Buffer.concat([hello, bytes]), /never/);
    const last = Buffer.from(answer.slice(answer.indexOf('\r\n\r\n') + 4), 'latin1');
    t.same([last[0], last.readUInt16BE(2)], [0x88, code], what);
  });
  await Promise.all(ended);
  for (const [right, wrong, status] of [
    ['Version: 13', 'Version: 8', 426],
    ['Key: dGhl', 'Key: dG', 400],
  ] as const)
    t.match(await raw(api.httpPort, upgrade('/ws/v1').replace(right, wrong), /\}$/), `HTTP/1.1 ${status}`);
});
