/** Tests the node-wide limits on the input that is inflated and handled in one tick. */
import type { Socket } from 'node:net';
import { constants, deflateRawSync } from 'node:zlib';
import t from 'tap';
import type { WebSocket } from 'ws';
import { InputThrottle } from '../../src/listeners/input-throttle.js';
import { NEEDS_UWS } from '../support/engine.js';
import { frame } from '../support/raw-web-socket.js';
import { until } from '../support/until.js';
import { Client, serving } from './harness.js';

const socketOf = ({ socket }: Client): Socket => (socket as WebSocket & { _socket: Socket })._socket;
const compressed = (text: string): Buffer =>
  frame(0xc1, [...deflateRawSync(text, { finishFlush: constants.Z_SYNC_FLUSH }).subarray(0, -4)]);

t.test(
  'InputThrottle: defers the input of all clients after 50 ms, and keeps its order past a close',
  NEEDS_UWS,
  async (t) => {
    const { port, script, clock } = await serving(t, { compression: true });
    const clients = await Promise.all([0, 1, 2].map(() => Client.open(port)));
    const handled: number[][] = clients.map(() => []);
    let [time, count, inFirstTick] = [0, 0, 0];
    clock.now = () => time;
    script.message = (_connection, data) => {
      count++;
      const [client, number] = Buffer.from(data).toString().split(' ', 2).map(Number);
      handled[client].push(number);
      time += 10;
    };
    const atClose: number[] = [];
    script.closed = () => void atClose.push(handled.filter(({ length }) => length === 40).length);
    const numbers = Array.from({ length: 40 }, (_, i) => i);
    await new Promise(setImmediate);
    for (const [i, client] of clients.entries())
      socketOf(client).end(Buffer.concat(numbers.map((n) => compressed(`${i} ${n} `.padEnd(5000)))));
    setImmediate(() => {
      inFirstTick = count;
    });
    await until(() => atClose.length === 3);
    t.equal(inFirstTick, 5);
    t.strictSame(handled, [numbers, numbers, numbers]);
    t.ok(
      atClose.every((complete, i) => complete > i),
      'a close is reported after the messages',
    );
  },
);

t.test('Compression: limits the input that all clients together inflate in one tick', NEEDS_UWS, async (t) => {
  const { port, script, counts } = await serving(t, { compression: true });
  let handled = 0;
  script.message = () => void handled++;
  const clients = await Promise.all(Array.from({ length: 8 }, () => Client.open(port)));
  const burst = Buffer.concat(Array(250).fill(compressed('a'.repeat(65_536))));
  for (const client of clients) socketOf(client).write(burst);
  await until(() => counts.get('drops_total:inflated_burst') === 6);
  t.equal(handled, 512 + 5 * 2, '32 MiB, and then two messages for each client');
});

t.test('InputThrottle: each tick gets the full time and counts its own inflated bytes', async (t) => {
  let now = 0;
  const atEnd: (() => void)[] = [];
  const throttle = new InputThrottle({ now: () => now }, { atEnd: (run) => atEnd.push(run) });
  for (const tick of [1, 2]) {
    for (; now < 1000 && throttle.admits(4096); now += 10) throttle.countInflated(1);
    t.equal(throttle.inflatedBytes, 5, `tick ${tick}`);
    atEnd.shift()!();
  }
});
