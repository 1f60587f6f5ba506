/** Continues test/wire/batch.test.ts with the tests that take too long for `npm test`. */
import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import type { Frame } from '../../../src/core/frames/index.js';
import type { WireLane } from '../../../src/wire/frame-registry.js';
import { MalformedBatch } from '../../../src/wire/protobuf.js';
import fc from '../../support/property.js';
import { ofKind, ofLane } from '../../wire/arbitrary.js';
import { LANES, library, plain, read, write } from '../../wire/batch-helpers.js';

/** Converts a frame to the form that the protobuf library uses. */
const wrapped = (frame: Frame): object => ({
  [frame.kind]: frame.kind === 'relay' ? { ...frame, frames: frame.frames.map(wrapped) } : frame,
});

t.test('BatchWriter: splits batches at frame boundaries to stay within maxBatchBytes', async (t) => {
  await fc.assert(
    fc.property(fc.array(ofLane('data'), { maxLength: 60 }), fc.integer({ min: 64, max: 900 }), (frames, limit) => {
      const batches = write(frames, limit);
      t.strictSame(plain(batches.flatMap((batch) => read(batch, 'data'))), plain(frames));
      for (const batch of batches) {
        if (batch.length > limit) t.equal(read(batch, 'data').length, 1, 'an oversized batch contains a single frame');
      }
    }),
  );
});

t.test('BatchWriter: the protobuf library decodes its output', async (t) => {
  for (const lane of LANES) {
    await fc.assert(
      fc.property(ofLane(lane), (frame) => {
        const [batch] = write([frame]);
        const decoded = library.deserialize(batch) as { frames: Record<string, object>[] };
        const expected = library.deserialize(library.serialize({ frames: [wrapped(frame)] }));
        t.strictSame(plain(decoded), plain(expected));
      }),
    );
  }
});

t.test('readBatch: decodes the output of the protobuf library', async (t) => {
  for (const lane of LANES) {
    await fc.assert(
      fc.property(fc.array(ofLane(lane), { maxLength: 10 }), (frames) => {
        const bytes = library.serialize({ frames: frames.map(wrapped) });
        t.strictSame(plain(read(bytes, lane)), plain(frames));
      }),
    );
  }
});

t.test('Batch: the codec of DurableBatch and the protobuf library agree in both directions', async (t) => {
  await fc.assert(
    fc.property(ofKind('durableBatch'), (frame) => {
      const expected = library.serialize({ frames: [wrapped(frame)] });
      const decoded = [read(expected, 'data'), library.deserialize(write([frame])[0])];
      t.ok(isDeepStrictEqual(plain(decoded), plain([[frame], library.deserialize(expected)])));
    }),
  );
});

t.test('readBatch: throws only MalformedBatch for random or corrupted bytes', async (t) => {
  const safely = (bytes: Buffer, lane: WireLane) => {
    try {
      read(bytes, lane);
    } catch (error) {
      if (!(error instanceof MalformedBatch)) t.fail(`${bytes.toString('hex')}: ${error}`);
    }
  };
  for (const lane of LANES) {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100 }), (bytes) => safely(Buffer.from(bytes), lane)),
      { numRuns: 500 },
    );
    await fc.assert(
      fc.property(ofLane(lane), fc.nat(), fc.nat(255), (frame, place, value) => {
        const batch = Buffer.from(write([frame])[0]);
        batch[place % batch.length] = value;
        safely(batch, lane);
      }),
      { numRuns: 500 },
    );
  }
});
