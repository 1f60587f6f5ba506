/**
 * Compares docs/reference/lua.md with the registered functions, runs its examples, and checks the results that they show
 * (`expression --> result`).
 */
import { readFileSync } from 'node:fs';
import t from 'tap';
import type { ClientAccess } from '../../src/access/client-access.js';
import { schema } from '../../src/config/schema.js';
import type { Connections } from '../../src/scripting/connections/connection-state.js';
import { bufferMethods } from '../../src/scripting/connections/tcp-buffer.js';
import type { ScriptHost } from '../../src/scripting/host.js';
import { connectionMethods } from '../../src/scripting/lua-api/clients/connection.js';
import { json } from '../../src/scripting/lua-api/data/json.js';
import { pure } from '../../src/scripting/lua-api/data/utilities.js';
import { luaModule } from '../../src/scripting/lua-api/index.js';
import { print } from '../../src/scripting/lua-api/log.js';
import type { ModuleHost } from '../../src/scripting/lua-api/module.js';
import { luaFile } from '../../src/scripting/vm/files.js';
import type { Stack } from '../../src/scripting/vm/stack.js';
import { claimPort } from '../support/ports.js';
import { DOCUMENTED } from './documented.js';
import { loadScript, RUN_ENTRY } from './harness.js';
import { BareVm } from './lua-api/bare-vm.js';

const docs = new URL('../../docs/', import.meta.url);
const reference = readFileSync(new URL('reference/lua.md', docs), 'utf8');
const entries = reference
  .split(/^#### /m)
  .slice(1)
  .map((text) => ({ name: text.slice(0, text.indexOf('\n')), text }));

const vm = await BareVm.open(luaModule('lua51'), luaModule('connmix'), luaModule('bit'), json, pure, print);
await vm.run('function compiles(text, name) return (select(2, loadstring(text, "=" .. name))) end');

t.test('Lua reference: every entry has a signature, a description and an example', async (t) => {
  const names = entries.map(({ name }) => name);
  t.equal(new Set(names).size, names.length, 'entry names are unique');
  for (const { name, text } of entries) {
    const [, signature, description] = text.split('\n\n');
    t.match(signature, name, `${name}: signature`);
    t.match(description, /^[A-Z]/, `${name}: description`);
    t.match(text, '```lua', `${name}: example`);
  }
});

t.test('Lua reference: every example compiles', async (t) => {
  for (const file of ['reference/lua.md', 'scripting.md', 'testing-scripts.md']) {
    const text = readFileSync(new URL(file, docs), 'utf8');
    for (const [, code] of text.matchAll(/```lua\n([\s\S]*?)```/g)) {
      const lines = code!.split('\n').filter((line) => !line.includes('-->'));
      t.equal(await vm.value('return compiles(...)', lines.join('\n'), file), null, `${file}: ${code!.split('\n')[0]}`);
    }
  }
});

/** Defines the variables that examples assume, and calls the callbacks that they define. */
const GRANTED = `
  local _ENV = setmetatable({}, { __index = _G })
  local conn, redis = mix.websocket(), mix.redis.connection("main")
  local id, uid, msg_id, token, secret, key, sign, expires, err = conn:client_id(), 7, "m1", "t", "s", "k", "", "1", "none"
  local claims, request, msg = { sub = "ann", exp = os.time() + 60 }, { since = "-20" }, { data = "hi", type = "text" }
  local f = function() return print end
  local example = function() EXAMPLE
  end
  example()
  if rawget(_ENV, "on_handshake") then on_handshake(id, {}, { RequestUri = "/" }) end
  if rawget(_ENV, "on_message") then on_message(msg) end`;

t.test('Lua reference: every example runs', async (t) => {
  // The examples send Redis commands and an HTTP request, which must not reach a server of the developer.
  const addr = `127.0.0.1:${await claimPort()}`;
  const { host, run } = await loadScript(t, RUN_ENTRY, {
    redis: schema.parse({ lua: { redis: ['main', 'default'].map((name) => ({ name, addr })) } }).lua.redis,
  });
  const position = { epoch: 'a-1', offset: 1 };
  host.historyOutcome = { ok: true, position, recovered: true, reason: null, messages: [] };
  host.presenceOutcome = { ok: true, position, clients: 1, users: 1, members: [], complete: true };
  for (const { name, text } of entries.filter(({ text }) => !/Only on a TCP listener/.test(text))) {
    const code = /```lua\n([\s\S]*?)```/.exec(text)?.[1]?.replace(/^.*-->.*$/gm, '') ?? '';
    t.notMatch(run(GRANTED.replace('EXAMPLE', () => code.replace(/127\.0\.0\.1:\d+/g, addr))), /error: /, name);
  }
});

t.test('Lua reference: every result shown in an example is correct', async (t) => {
  const shown = [...reference.matchAll(/^(.+?)\s+--> (.+)$/gm)];
  t.ok(shown.length > 5);
  for (const [, expression, result] of shown) {
    vm.lines.length = 0;
    await vm.run(`print({${expression}}) print({${result}})`);
    t.equal(vm.lines[0], vm.lines[1], expression);
  }
});

/** The standard Lua 5.4 names. Every other global must have a reference entry. */
const STANDARD = new Set(
  `_G _VERSION assert collectgarbage dofile error getmetatable ipairs load loadfile next pairs pcall rawequal rawget rawlen
   rawset require select setmetatable tonumber tostring type warn xpcall
   coroutine.close coroutine.create coroutine.isyieldable coroutine.resume coroutine.running coroutine.status coroutine.wrap
   coroutine.yield debug.getinfo debug.traceback
   math.abs math.acos math.asin math.atan math.ceil math.cos math.deg math.exp math.floor math.fmod math.huge math.log math.max
   math.maxinteger math.min math.mininteger math.modf math.pi math.rad math.random math.randomseed math.sin math.sqrt math.tan
   math.tointeger math.type math.ult
   io.flush io.type io.write os.clock os.date os.difftime os.time package.config package.cpath package.loaded package.path package.searchers.1 package.searchers.2
   string.byte string.char string.find string.format string.gmatch string.gsub string.len string.lower string.match
   string.pack string.packsize string.rep string.reverse string.sub string.unpack string.upper
   table.concat table.insert table.move table.pack table.remove table.sort table.unpack
   utf8.char utf8.charpattern utf8.codepoint utf8.codes utf8.len utf8.offset`.split(/\s+/),
);

/** A script that sends the dotted names of all globals. */
const WALK = `
function on_message()
  local names, seen = {}, { [package.loaded] = true }
  local function walk(value, path)
    if type(value) == "table" and not seen[value] then
      seen[value] = true
      for key, inner in pairs(value) do walk(inner, path == "" and key or path .. "." .. key) end
    elseif type(value) ~= "table" then names[#names + 1] = path end
  end
  walk(_G, "")
  mix.websocket():send(table.concat(names, " "))
end
`;

t.test('Lua reference: lists exactly the functions that scripts can use', async (t) => {
  const redisServer = schema.parse({ lua: { redis: [{ name: 'main' }] } }).lua.redis;
  const { run } = await loadScript(t, { 'entry.lua': WALK }, { redis: redisServer });
  const globals = run('')
    .split(' ')
    .filter((name) => !STANDARD.has(name) && name !== 'on_message')
    // The internal functions of mix.access and mix.deadlines share one entry each.
    .map((name) => name.replace(/^(mix\.(?:access|deadlines))\..+/, '$1'));
  t.ok(globals.length > 60, 'the walk finds the API');

  const stack = {} as Stack;
  const vm = { stack } as ModuleHost;
  const methods = [
    ...Object.keys(connectionMethods(vm, {} as Connections, {} as ScriptHost, {} as ClientAccess, {} as never)).map(
      (name) => `conn:${name}`,
    ),
    ...[
      ...luaFile('context')
        .toString()
        .matchAll(/^function methods\.(\w+)/gm),
    ].map(([, name]) => `conn:${name}`),
    ...Object.keys(bufferMethods(stack, {} as Connections)).map((name) => `buf:${name}`),
    'conn:claims',
    'redis:command',
  ];
  t.strictSame(DOCUMENTED.map(({ name }) => name).sort(), [...new Set(globals), ...methods].sort());

  const found = `
    local conn, redis = mix.websocket(), mix.redis.connection("main")
    local out = {}
    for _, name in ipairs({${methods.map((name) => `"${name}"`).join(',')}}) do
      local object, method = name:match("(.*):(.*)")
      local value = object == "conn" and conn or object == "redis" and redis
      if value and type(value[method]) ~= "function" then out[#out + 1] = name end
    end
    return table.concat(out, " ")`;
  const other = await loadScript(t, RUN_ENTRY, { redis: redisServer });
  t.equal(other.run(found), '', 'every method is callable');
});
