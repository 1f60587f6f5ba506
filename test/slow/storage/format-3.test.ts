import { ClassicLevel } from 'classic-level';
import t from 'tap';
import { readFormat } from '../../../src/storage/files/layout.js';
import { Model } from '../../storage/model.js';
import { backUp } from '../../storage/snapshot-copy.js';
import { holdsText, maintain, open, reopen, write } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';

const stateOf = (text: string): Uint8Array => new TextEncoder().encode(text.padEnd(160, '.'));
const attach = (name: string, text: string | null) =>
  ({ kind: 'attach', name, value: text ? stateOf(text) : null }) as const;
const many = (count: number) => Array.from({ length: count }, (_, i) => attach(`worker-${i}`, `state ${i}`));

t.test(
  'Storage format 3: begins with the first split, and a change then costs the same beside any others',
  async (t) => {
    const directory = temporaryDirectory(t);
    const model = new Model();
    const store = await open(directory, [], { eraseSeconds: 0 });
    const change = (...operations) => write(store, { changes: [model.change(store, 'jobs', operations)] });
    await change(...many(20));
    t.equal(await readFormat(directory), 2);
    await change(...many(1000));
    t.equal(await readFormat(directory), 3);
    await maintain(store);
    const before = store.bytesOnDisk;
    const reads = t.capture(
      ClassicLevel.prototype as { getSync(): unknown },
      'getSync',
      ClassicLevel.prototype.getSync as never,
    );
    await change(attach('worker-7', 'a secret'));
    t.equal(reads().length, 1);
    t.ok(store.bytesOnDisk - before < 500, `${store.bytesOnDisk - before} bytes were written`);
    await change(attach('worker-7', null), attach('late', 'state'), attach('unknown', null));
    await maintain(store);
    t.notOk(holdsText(directory, 'a secret'), 'a removed attachment is erased');
    const backup = temporaryDirectory(t);
    await backUp(store, backup);
    await store.close();
    t.equal(await readFormat(backup), 3);
    for (const one of [directory, backup]) t.strictSame((await reopen(one)).channels, model.contents);
  },
);
