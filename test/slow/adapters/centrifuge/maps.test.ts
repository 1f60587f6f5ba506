/** Continues test/adapters/centrifuge/maps.test.ts with the tests that take too long for `npm test`. */
import t from 'tap';
import { mapCalls } from '../../../adapters/centrifuge/map-calls.js';
import { MapCopy } from '../../../adapters/centrifuge/map-copy.js';
import { startMapServers } from '../../../adapters/centrifuge/map-servers.js';
import { extendDeadlines } from '../../../support/long-timeouts.js';

t.after(extendDeadlines());

const nodes = await startMapServers(t);
const { client, set, remove, read, fill } = await mapCalls(nodes);

t.test('Maps: clients that subscribe during writes end with the same map', async (t) => {
  const channel = 'board:race';
  await fill(channel, 300, 0);
  const copies: MapCopy[] = [];
  for (let n = 1; n <= 60; n++) {
    if (n % 10 === 1) copies.push(new MapCopy(client(t, n % 3), channel, { pageSize: 100, delta: 'fossil' }));
    await (n % 4 === 0 ? remove(channel, `k${n - 1}`) : set(channel, `k${n}`, n));
  }
  await set(channel, 'end', 0);
  const { entries } = await read(channel);
  const expected = Object.fromEntries(entries.map(({ key, data }: Record<string, unknown>) => [key, data]));
  t.equal(entries.length, 286);
  for (const copy of copies) t.strictSame(await copy.with('end'), expected);
});
