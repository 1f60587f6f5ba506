/**
 * Tests backpressure from clients to peers: data frames are delayed in order and without loss, and the control lane is
 * unaffected.
 */
import t from 'tap';
import type { Frame } from '../../src/core/frames/index.js';
import type { Lane, OutputThrottle } from '../../src/core/ports.js';
import { startLinks, until, wake, waking } from './world.js';

/** A throttle that admits `room` messages and is then full. */
class FakeThrottle implements OutputThrottle {
  room = 0;
  readonly waiting: (() => void)[] = [];
  get isFull(): boolean {
    return this.room <= 0;
  }
  whenFree(go: () => void): void {
    this.waiting.push(go);
    wake();
  }
  open(room: number): void {
    this.room = room;
    this.waiting.shift()?.();
  }
}

const MESSAGES = 100;
const message = (seq: number): Frame => ({
  kind: 'publish',
  seq,
  channel: 'c',
  binary: true,
  epoch: '',
  offset: 0,
  headers: '',
  data: Buffer.alloc(20_000),
});

const ENDINGS = ['the sender closes gracefully', 'the sender dies'] as const;
const CASES = ENDINGS.flatMap((ends) => [false, true].map((readClientsFirst) => ({ ends, readClientsFirst })));

for (const { ends, readClientsFirst } of CASES) {
  t.test(
    `Link: delivers ${readClientsFirst ? 'deferred and ' : ''}throttled frames in order when ${ends}`,
    async (t) => {
      const outflow = new FakeThrottle();
      // Either side discards the remaining frames when a graceful close times out.
      const limits = ends === 'the sender dies' ? {} : { closeMs: 60_000 };
      const a = await startLinks('node-a', { limits });
      const b = await startLinks('node-b', { limits, outflow, readClientsFirst });
      t.teardown(() => Promise.all([a.links.closeAll(), b.links.closeAll()]));
      const received: Record<Lane, Frame[]> = { control: [], data: [] };
      let [isOpen, opened, closed] = [false, false, false];
      a.links.attach(waking({ opened: () => (isOpen = true), received() {}, drained() {}, closed() {} }));
      const listen = {
        opened: () => (opened = true),
        received(_: number, lane: Lane, frames: readonly Frame[]) {
          received[lane].push(...frames);
          if (lane === 'data') outflow.room -= frames.length;
        },
        drained() {},
        closed: () => (closed = true),
      };
      b.links.attach(waking(listen));
      const link = a.links.dial(b.links.address());
      await until('the link is open', () => isOpen && opened);
      for (let seq = 1; seq <= MESSAGES; seq++) a.links.send(link, 'data', [message(seq)]);
      await until('the receiver is throttled', () => outflow.waiting.length === 1);
      a.links.send(link, 'control', [{ kind: 'pingNack', seq: 1 }]);
      await until('a probe passes', () => received.control.length === 1);
      t.equal(received.data.length, 0);
      outflow.open(20);
      await until('it is full again', () => outflow.waiting.length === 1);
      t.ok(
        received.data.length >= 20 && received.data.length < MESSAGES / 2,
        'delivery stops when the throttle is full',
      );
      if (ends === 'the sender dies') {
        a.links.cut();
        await until('the end is noticed', () => closed);
      } else {
        a.links.close(link, 'goodbye');
        while (!closed) {
          await until('there is more, or an end', () => outflow.waiting.length > 0 || closed);
          outflow.open(20);
        }
        t.equal(received.data.length, MESSAGES, 'all');
      }
      t.strictSame(
        received.data.map((frame) => (frame as Frame & { kind: 'publish' }).seq),
        Array.from({ length: received.data.length }, (_, i) => i + 1),
      );
    },
  );
}
