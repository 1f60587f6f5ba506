import t from 'tap';
import { Fifo } from '../../../src/core/util/fifo.js';
import fc from '../../support/property.js';

t.test('Fifo: behaves like an array and shrinks as it empties', async () => {
  const step = fc.oneof(
    fc.tuple(fc.constant('push' as const), fc.nat(3000)),
    fc.tuple(fc.constant('shift' as const), fc.nat(3000)),
    fc.tuple(fc.constant('unshift' as const), fc.nat(5)),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 8 }), (steps) => {
      const fifo = new Fifo<number>();
      const list: number[] = [];
      let next = 0;
      for (const [what, times] of steps) {
        for (let i = 0; i < times; i++) {
          if (what !== 'shift') {
            fifo[what](++next);
            list[what](next);
          } else if (fifo.shift() !== list.shift()) return false;
        }
        if (fifo.length !== list.length || fifo.first() !== list[0] || fifo.last() !== list.at(-1)) return false;
        for (const place of [-1, 0, 1, 700]) if (fifo.at(place) !== list[place]) return false;
        const { slots } = fifo as unknown as { slots: unknown[] };
        if (slots.length > 8 * list.length + 4) return false;
      }
      return true;
    }),
  );
});
