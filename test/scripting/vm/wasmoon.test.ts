/**
 * vm/wasm.ts and vm/floats.ts depend on the imports, memory layout and machine code of one wasmoon build. Before you
 * upgrade wasmoon, check both files against the new binary, and then update the hash here.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import t from 'tap';
import { patchFloatFormatting } from '../../../src/scripting/vm/floats.js';

const require = createRequire(import.meta.url);

t.test('wasmoon: the installed binary is the one that the VM was written for', async (t) => {
  const binary = readFileSync(require.resolve('wasmoon/dist/glue.wasm'));
  t.equal(
    createHash('sha256').update(binary).digest('hex'),
    '95f3f19ddb740125883bc41d5ec670cd0828e7b58c8bdad385323cbff497b55c',
  );
});

t.test('wasmoon: the float patch rejects an unknown binary', async (t) => {
  t.throws(() => patchFloatFormatting(Buffer.from('another build')), /not supported with this build of wasmoon/);
});

t.test('package.json: pins the dependencies whose internals the Lua runtime uses', async (t) => {
  const { dependencies } = require('../../../package.json');
  for (const name of ['wasmoon', 'ioredis']) t.equal(dependencies[name], require(`${name}/package.json`).version, name);
});
