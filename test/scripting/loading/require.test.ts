/** How `require` finds modules. reload.test.ts covers loading and caching. */
import { existsSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { basename } from 'node:path';
import t from 'tap';
import { loadScript, RUN_ENTRY } from '../harness.js';

const modules = (...names: string[]) => Object.fromEntries(names.map((name) => [name, `return "${name}"`]));

t.test('require: finds a folder with init.lua, after a file of the same name', async (t) => {
  const files = modules('a/init.lua', 'a/b/init.lua', 'c.lua', 'c/init.lua', 'rate/init.lua');
  const { run } = await loadScript(t, { 'entry.lua': RUN_ENTRY, ...files });
  t.equal(run('return require "a"'), 'a/init.lua');
  t.equal(run('return require "a.b"'), 'a/b/init.lua');
  t.equal(run('return require "./c"'), 'c.lua');
  t.equal(run('return require "rate"'), 'rate/init.lua');
  t.equal(run('return select("#", require "a.init")'), '1');
});

t.test('require: follows package.path, but only to Lua files inside the script folder', async (t) => {
  const outside = await loadScript(t, { 'entry.lua': RUN_ENTRY, ...modules('secret.lua') });
  const { run } = await loadScript(t, {
    'entry.lua': RUN_ENTRY,
    ...modules('vendor/a.lua', 'a.lua', 'b.lua', 'secret.env'),
  });
  run(`package.path = "./vendor/?.lua;${outside.folder}/?.lua;../${basename(outside.folder)}/?.lua;?.env"`);
  t.equal(run('return require "a"'), 'vendor/a.lua');
  t.equal(run('return require "b"'), 'b.lua');
  t.match(run('return require "secret"'), 'no file vendor/secret.lua or secret.lua or secret/init.lua in the script');
});

t.test('require: asks the functions of package.searchers in order', async (t) => {
  const { run } = await loadScript(t, RUN_ENTRY);
  run(`table.insert(package.searchers, function(name)
    if name ~= "virtual" then return "no virtual module" end
    return function(...) return table.concat({ ... }, " ") end, "data"
  end)`);
  t.equal(run('return require "virtual"'), 'virtual data');
  t.match(run('return require "other"'), /module 'other' not found: .*\n\tno virtual module/);
});

t.test("require: a script's own cache module takes precedence in every layout", async (t) => {
  for (const [expected, setup] of Object.entries({
    'cache.lua': '',
    'cache/init.lua': '',
    'vendor/cache.lua': 'package.path = package.path .. ";vendor/?.lua"',
    preload: 'package.preload.cache = function() return "preload" end',
    searcher: 'table.insert(package.searchers, function() return function() return "searcher" end end)',
  })) {
    const { run } = await loadScript(t, { 'entry.lua': RUN_ENTRY, ...modules(expected) });
    t.equal(run(`${setup} return require "cache"`), expected);
  }
  t.notOk(existsSync('lua/cache.lua'), 'it would hide the cache/init.lua of a script in the folder of bundled modules');
});

t.test("require: the built-in cache module does not replace a script's file that is broken or refused", async (t) => {
  const broken = await loadScript(t, { 'entry.lua': RUN_ENTRY, 'cache.lua': 'x = = 1' });
  t.match(broken.run('return require "cache"'), /^error: cache.lua:1:/);
  const { run, folder } = await loadScript(t, RUN_ENTRY);
  symlinkSync(`${broken.folder}/cache.lua`, `${folder}/cache.lua`);
  t.match(run('return require "cache"'), 'cache.lua resolves outside the script folder');
});

t.test('require: the loader of a module runs only that module, whatever its arguments', async (t) => {
  const outside = await loadScript(t, { 'entry.lua': RUN_ENTRY, ...modules('other.lua'), key: '0123abcdef' });
  const { run, folder } = await loadScript(t, { 'entry.lua': RUN_ENTRY, ...modules('a.lua'), key: '0123abcdef' });
  for (const path of [`${outside.folder}/other.lua`, `${outside.folder}/key`, `${folder}/key`])
    t.equal(run(`return package.searchers[2]("a")("x", "${path}")`), 'a.lua', path);
  t.equal(run('return package.searchers[2]("a")()'), 'a.lua');
});

t.test('require: no other function of Lua opens a file', async (t) => {
  const { run } = await loadScript(t, RUN_ENTRY);
  const names = 'dofile loadfile io.open io.lines io.input package.loadlib package.searchpath debug.getupvalue';
  for (const name of names.split(' ')) t.equal(run(`return type(${name})`), 'nil', name);
});

const PENLIGHT = '/usr/share/lua/5.4/pl';
/** These modules need the native library LuaFileSystem. */
const NEEDS_FILES = ['app', 'dir', 'file', 'path', 'test'];

for (const dialect of ['lua54', 'connmix'] as const)
  t.test(
    `require: loads Penlight in ${dialect}`,
    { skip: !existsSync(PENLIGHT) && 'lua-penlight is not installed' },
    async (t) => {
      const names = readdirSync(PENLIGHT);
      const files = Object.fromEntries(
        names.map((name) => [`pl/${name}`, readFileSync(`${PENLIGHT}/${name}`, 'utf8')]),
      );
      const { run } = await loadScript(t, { 'entry.lua': RUN_ENTRY, ...files }, { dialect, cpuLimitMs: 60_000 });
      for (const name of names.map((name) => basename(name, '.lua')).filter((name) => !NEEDS_FILES.includes(name)))
        t.equal(run(`require "pl.${name}" return "loaded"`), 'loaded', name);
      t.equal(run('require "pl" return List { 3, 1, 2 }:sorted():join("-")'), '1-2-3');
      t.equal(run('return pretty.write(tablex.deepcopy { a = { 1 } }, "")'), '{a={1}}');
      t.equal(run('return types.type({}) .. " " .. stringx.strip(" a ")'), 'table a');
      t.equal(run('return (template.substitute("$(a)!", { a = "hi" }))'), 'hi!');
    },
  );
