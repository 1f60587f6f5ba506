/** Compares the Lua Language Server annotations in lua/meta with the reference and the code. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { callbacksOf } from '../../src/scripting/callbacks/callback-names.js';
import { DOCUMENTED } from './documented.js';

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
const captures = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, found]) => found);
const INTERNAL = ['mix.access', 'mix.deadlines'];
const FUNCTION = /^function (.+\))/gm;

t.test('Lua annotations: declare the functions of the reference, with their parameters and results', async (t) => {
  const annotations = read('lua/meta/mix.lua');
  const entries = DOCUMENTED.filter(
    ({ name }) => /^(mix|bit|conn|buf|redis)[.:]/.test(name) && !INTERNAL.includes(name),
  );
  t.strictSame(
    captures(annotations, /^(?:function )?([\w.:]+)(?:\(| = nil)/gm).sort(),
    entries.map(({ name }) => name).sort(),
  );
  for (const { name, signature } of entries.filter(({ signature }) => signature.includes('('))) {
    const block = annotations.split('\n\n').find((text) => text.includes(`function ${name}(`)) ?? '';
    const [, results = '', parameters] = /^(?:([\w, ]+) = )?[\w.:]+\((.*)\)$/.exec(signature) ?? [];
    // Options that follow `...` are part of `...`, and a table literal stands for one parameter.
    const names =
      parameters
        .replace(/\.\.\..*/, '...')
        .replace(/\{.*\}/, 'identity')
        .replace('"text"|"binary"', 'type')
        .match(/\w+|\.\.\./g) ?? [];
    t.strictSame(captures(block, /^---@param (\w+|\.\.\.)/gm), [...names], `${name}: parameters`);
    // The reference omits from some signatures the `nil, err` that it describes under "Errors".
    const extra = captures(block, /^---@(return)/gm).length - (results.match(/\w+/g)?.length ?? 0);
    t.ok(extra === 0 || (extra === 1 && block.includes('? err\nfunction')), `${name}: results`);
  }
});

t.test('Lua annotations: declare every callback', async (t) => {
  const callbacks = new Set((['websocket', 'socket', 'centrifuge'] as const).flatMap(callbacksOf));
  t.strictSame(captures(read('lua/meta/callbacks.lua'), /^(\w+) = nil/gm).sort(), [...callbacks].sort());
});

t.test('Lua annotations: match the functions of the access, cache, deadlines and test modules', async (t) => {
  const functions = (text: string) => captures(text, FUNCTION).sort();
  t.strictSame(functions(read('lua/meta/access.lua')), functions(read('lua/access.lua')));
  t.strictSame(functions(read('lua/meta/deadlines.lua')), functions(read('lua/deadlines.lua').replace(/^ +/gm, '')));
  const cache = read('src/scripting/lua/cache.lua').replace(/^ +/gm, '');
  t.strictSame(functions(read('lua/meta/cache.lua')), functions(cache));
  const testApi = read('src/testing/test-api.lua').replaceAll('function context:', 'function t:');
  t.strictSame(functions(read('lua/meta/test.lua')), functions(testApi));
});
