import t from 'tap';
import { MapIndex } from '../../../src/core/history/maps/map-index.js';
import { liveBytes } from '../../support/collected.js';

const KEYS = 30_000;
const KEY_BYTES = 250;

t.test('MapIndex: keeps one copy of a key that is written again', async (t) => {
  const index = new MapIndex(() => {});
  const writeAll = () => {
    for (let i = 0; i < KEYS; i++) {
      const key = Buffer.alloc(KEY_BYTES, `${i}.`).toString();
      const entry = { offset: index.lastOffset + 1, at: 0, data: new Uint8Array(1), binary: false, headers: '' };
      index.apply(entry, { mark: ['set', key], headers: '' });
    }
  };
  writeAll();
  const before = await liveBytes();
  writeAll();
  const growth = ((await liveBytes()) - before) / index.size;
  t.ok(growth < KEY_BYTES / 2, `each key has grown by ${growth} bytes`);
});
