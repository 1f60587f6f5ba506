/** The limit on HTTP output per tick, and the accounting of buffers that several connections share. */
import t from 'tap';
import type { Clock } from '../../src/core/ports.js';
import { OutboundBudget } from '../../src/flow-control/outbound-budget.js';
import { OutputPacer } from '../../src/listeners/output-pacer.js';

const MIB = 1024 * 1024;

t.test('OutputPacer: spreads writes over ticks in order, and a new write does not wait behind them', async (t) => {
  const atEnd: (() => void)[] = [];
  const pacer = new OutputPacer({ atEnd: (fn) => void atEnd.push(fn) });
  for (let round = 0; round < 2; round++) {
    const written: number[] = [];
    for (let i = 0; i < 30; i++) {
      const write = (): void => {
        written.push(i);
        pacer.count(MIB);
      };
      if (pacer.hasRoom) write();
      else pacer.defer(write);
    }
    const counts = [written.length];
    while (atEnd.length > 0) {
      atEnd.shift()!();
      counts.push(written.length);
      t.ok(pacer.hasRoom);
    }
    t.strictSame(counts, [8, 16, 24, 30]);
    t.strictSame(written, [...Array(30).keys()]);
  }
});

t.test('OutboundBudget: counts a shared buffer once, and first closes the clients that hold their own', async (t) => {
  const budget = new OutboundBudget(10 * MIB, { now: () => 0 } as Clock);
  const shared = new Uint8Array(4 * MIB);
  const clients = new Set<{ socketBufferedBytes: number; sharedBuffers: Uint8Array[]; evict(): void }>();
  budget.track(() => clients);
  const add = (buffer: Uint8Array): void => {
    const client = { socketBufferedBytes: 0, sharedBuffers: [buffer], evict: () => void clients.delete(client) };
    clients.add(client);
    budget.recordWrite(buffer.length);
  };
  for (let i = 0; i < 100; i++) add(shared);
  t.equal(clients.size, 100);
  for (let i = 0; i < 3; i++) add(new Uint8Array(3 * MIB));
  t.equal(clients.size, 101, 'the total fell to 75% of the limit');
  t.equal([...clients].filter(({ sharedBuffers }) => sharedBuffers[0] === shared).length, 100);
});
