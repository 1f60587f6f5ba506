import type { Socket } from 'node:net';
import { setImmediate as nextIteration } from 'node:timers/promises';
import t from 'tap';
import { OutputBatcher, OutputBuffer } from '../../../src/adapters/redis/output-buffer.js';

/** Creates an output whose writes take `writeMs` on a manual clock, and lets the batcher observe one such write. */
async function outputWith(writeMs: number) {
  const clock = { now: 0 };
  const writes: string[] = [];
  const batcher = new OutputBatcher({ recordWrite() {} }, () => clock.now);
  const write = (bytes: Uint8Array): void => {
    clock.now += writeMs;
    writes.push(Buffer.from(bytes).toString());
  };
  const socket = { write, writableLength: 0 } as unknown as Socket;
  const limit = { maxBytes: 1 << 20, reason: 'slow_back_end' } as const;
  const output = new OutputBuffer(batcher, socket, limit, { reportDrop() {}, close() {} });
  /** Simulates a time slice of 2 ms that produces `text`. */
  const slice = async (text: string, hasMore: boolean): Promise<void> => {
    output.write(Buffer.from(text));
    clock.now += 2;
    if (hasMore) batcher.expectMore();
    await nextIteration();
  };
  await slice('first', false);
  writes.length = 0;
  return { slice, writes, output };
}

t.test('OutputBuffer: writes early if the output of one tick exceeds the limit', async (t) => {
  const { output, writes } = await outputWith(0);
  for (let i = 0; i < 3; i++) t.ok(output.write(Buffer.alloc(400_000)));
  await nextIteration();
  t.strictSame(
    writes.map(({ length }) => length),
    [800_000, 400_000],
  );
});

t.test('OutputBatcher: combines time slices, and writes as soon as no more requests are expected', async (t) => {
  const { slice, writes } = await outputWith(9);
  await slice('a', true);
  await slice('b', false);
  t.strictSame(writes, ['ab']);
  await slice('c', false);
  t.strictSame(writes, ['ab', 'c']);
});

t.test('OutputBatcher: waits no longer than the previous flush took, and at most 10 ms', async (t) => {
  for (const [writeMs, expected] of [
    [1, ['a', 'b', 'c', 'd', 'e', 'f']],
    [5, ['abc', 'def']],
    [500, ['abcde']],
  ] as const) {
    const { slice, writes } = await outputWith(writeMs);
    for (const text of 'abcdef') await slice(text, true);
    t.strictSame(writes, expected, `writes of ${writeMs} ms`);
  }
});

t.test('OutputBatcher: does not delay 64 KB of output, and delays small output again afterwards', async (t) => {
  const { slice, writes } = await outputWith(9);
  await slice('x'.repeat(64 * 1024), true);
  t.equal(writes.length, 1);
  await slice('a', true);
  t.equal(writes.length, 1);
});
