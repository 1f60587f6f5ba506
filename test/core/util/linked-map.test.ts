import t from 'tap';
import { setBounded } from '../../../src/core/util/bounded-map.js';
import { LinkedMap } from '../../../src/core/util/linked-map.js';

t.test('LinkedMap: has the entries and order of a bounded Map after every sequence of four changes', async (t) => {
  const failed: string[] = [];
  for (let sequence = 0; sequence < 9 ** 4; sequence++) {
    const changes = `01${sequence.toString(9).padStart(4, '0')}`;
    const linked = new LinkedMap<number, number>(3);
    const model = new Map<number, number>();
    for (const [value, change] of [...changes].map(Number).entries()) {
      if (change === 8) for (const map of [linked, model]) map.clear();
      else if (change >= 4) for (const map of [linked, model]) map.delete(change - 4);
      else {
        linked.set(change, value);
        setBounded(model, change, value, 3);
      }
    }
    const [found, expected] = [linked, model].map((map) => [...map, ...map.values(), map.size, map.get(1)].join());
    if (found !== expected || linked.oldest?.key !== model.keys().next().value) failed.push(changes);
  }
  t.strictSame(failed, []);
});

t.test('LinkedMap: an iteration continues after its current entry is deleted', async (t) => {
  const map = new LinkedMap<string, string>();
  for (const key of 'abcd') map.set(key, key);
  for (const [key] of map) if (key !== 'c') map.delete(key);
  t.strictSame(map.values(), ['c']);
});
