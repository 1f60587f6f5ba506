/** Split attachments, which raise a store to format 3. If the fixture's test fails, fix the code and not the fixture. */
import { cpSync } from 'node:fs';
import t from 'tap';
import { verifyStore } from '../../src/storage/offline/verify.js';
import { temporaryDirectory } from '../support/directories.js';
import { reopen } from './stores.js';

const stateOf = (text: string): Uint8Array => new TextEncoder().encode(text.padEnd(160, '.'));
const attach = (name: string, text: string | null) =>
  ({ kind: 'attach', name, value: text ? stateOf(text) : null }) as const;
const many = (count: number) => Array.from({ length: count }, (_, i) => attach(`worker-${i}`, `state ${i}`));

t.test('Storage format 3: a store reads the fixture', async (t) => {
  const directory = temporaryDirectory(t);
  cpSync(new URL('../fixtures/storage-format-3/data', import.meta.url), directory, { recursive: true });
  const sorted = (operations) =>
    operations.map(({ name, value }) => [name, value]).sort(([a], [b]) => (a < b ? -1 : 1));
  const expected = [
    { channel: 'few', attachments: sorted(many(2)) },
    { channel: 'tâches', attachments: sorted([...many(30), attach('clé', 'state')]) },
  ];
  t.match(await verifyStore(directory), { damage: null, summary: { format: 3, channels: 2 } });
  t.hasStrict((await reopen(directory)).channels, expected);
});
