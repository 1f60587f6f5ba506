/**
 * vm/wasm.ts, vm/floats.ts and vm/compiler-fix.ts depend on the imports, memory layout and machine code of one wasmoon
 * build. Before you upgrade wasmoon, check these files against the new binary, and then update the hash here.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import t from 'tap';
import { patchCompiler } from '../../../src/scripting/vm/compiler-fix.js';
import { patchFloatFormatting } from '../../../src/scripting/vm/floats.js';
import { loadScript } from '../harness.js';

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

t.test('wasmoon: the compiler patch rejects an unknown binary', async (t) => {
  t.throws(() => patchCompiler(Buffer.from('another build')), /this build of wasmoon is not supported/);
});

for (const dialect of ['lua54', 'connmix'] as const)
  t.test(`wasmoon: an expression indexes an upvalue as a variable with its value does, in ${dialect}`, async (t) => {
    const entry = 'function on_message(msg) mix.websocket():send(assert(load("return " .. msg.data))()) end';
    const { run } = await loadScript(t, entry, { dialect });
    const comparisons = ['n > 100', 'n <= 100', 'n == 500', 'n ~= 500', 'not (n > 100)', '1 < 2'];
    for (const key of [...comparisons, 'n > 100 and "k"', 'n > 100 or "k"', 'n and n > 100', 'not n', 'n', '"k"']) {
      const result = run(`(function()
        local T, W = { [true] = "yes", [false] = "no", k = "k", [5] = "5", [500] = "500" }, {}
        local function check(n)
          local key = ${key}
          W[${key}] = n
          return T[${key}] == T[key] and W[key] == n
        end
        return tostring(check(5) and check(500))
      end)()`);
      t.equal(result, 'true', key);
    }
  });

t.test('package.json: pins the dependencies whose internals the Lua runtime uses', async (t) => {
  const { dependencies } = require('../../../package.json');
  for (const name of ['wasmoon', 'ioredis']) t.equal(dependencies[name], require(`${name}/package.json`).version, name);
});
