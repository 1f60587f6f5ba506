/** Tests script reloading and module loading. */
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ScriptFiles } from '../../../src/scripting/loading/script-files.js';
import { FakeHost } from '../fake-host.js';
import { type Harness, loadScript, RUN_ENTRY } from '../harness.js';

/** Creates a harness with reloading enabled. `next` resolves when a matching line is logged. */
async function watched(
  t: Parameters<typeof loadScript>[0],
  files: Record<string, string>,
  options: Parameters<typeof loadScript>[2] = {},
) {
  const host = new FakeHost();
  const waiting: { pattern: RegExp; resolve: (line: string) => void }[] = [];
  const record = (message: string, fields: Readonly<Record<string, unknown>> = {}): void => {
    const line = `${message} ${JSON.stringify(fields)}`;
    host.lines.push({ level: 'info', message: line, fields });
    for (const wait of [...waiting]) {
      if (!wait.pattern.test(line)) continue;
      waiting.splice(waiting.indexOf(wait), 1);
      wait.resolve(line);
    }
  };
  host.log.info = record;
  host.log.error = record;
  const harness: Harness = await loadScript(t, files, { ...options, reloadSeconds: 0.005 }, host);
  return {
    ...harness,
    next: (pattern: RegExp) => new Promise<string>((resolve) => waiting.push({ pattern, resolve })),
  };
}

const RELOADED = /scripts reloaded/;
const REFUSED = /script reload failed/;

t.test('Reloader: loads a changed entry file or module and preserves contexts', async (t) => {
  const {
    write,
    connect,
    sendText: say,
    next,
    script,
  } = await watched(t, {
    'entry.lua': `local m = require "lib.m"
      function on_message(msg)
        local conn = mix.websocket()
        if msg.data ~= "" then conn:set_context_value("k", msg.data) end
        conn:send("one " .. m.name .. " " .. tostring(conn:context_value("k")))
      end`,
    'lib/m.lua': 'return { name = "m1" }',
  });
  const connection = connect();
  say(connection, 'kept');
  let reloaded = next(RELOADED);
  write('lib/m.lua', 'return { name = "m2" }');
  await reloaded;
  say(connection, '');
  reloaded = next(RELOADED);
  write('entry.lua', 'function on_message(msg) mix.websocket():send("two " .. mix.websocket():context_value("k")) end');
  await reloaded;
  say(connection, '');
  t.strictSame(connection.texts, ['one m1 kept', 'one m2 kept', 'two kept']);
  t.equal(script.stats().reloads, 2);
});

t.test(
  'Reloader: keeps the running version and logs the cause if a new one fails, then loads a later fix',
  async (t) => {
    const {
      write,
      connect,
      sendText: say,
      next,
      script,
      folder,
    } = await watched(t, {
      'entry.lua': 'function on_message() mix.websocket():send("one") end',
    });
    const connection = connect();
    const failures: [string, RegExp][] = [
      ['x = = 1', /entry\.lua:1:/],
      ['\nerror("top")', /entry\.lua:2: top/],
      [
        'mix.timer.every(0.001, function() print("of a failed version") end) local x = nil + 1',
        /entry\.lua:1: attempt/,
      ],
      ['require "m"', /module 'm' not found/],
      ['while true do end', /entry\.lua:1: stopped/],
    ];
    for (const [text, problem] of failures) {
      const refused = next(REFUSED);
      write('entry.lua', text);
      t.match(await refused, problem);
      say(connection, '');
      t.equal(connection.texts.at(-1), 'one');
      t.equal(script.loaded, true);
    }
    t.equal(script.stats().timers, 0);

    let refused = next(REFUSED);
    write('entry.lua', 'local m = require "m" function on_message() mix.websocket():send(m) end');
    await refused;
    const reloaded = next(RELOADED);
    write('m.lua', 'return "now it is there"');
    await reloaded;
    say(connection, '');
    t.equal(connection.texts.at(-1), 'now it is there');

    refused = next(REFUSED);
    rmSync(join(folder, 'entry.lua'));
    t.match(await refused, /no such file/);
    refused = next(REFUSED);
    symlinkSync('entry.lua', join(folder, 'entry.lua'));
    t.match(await refused, /ELOOP/, 'a file that cannot be read is reported too');
    say(connection, '');
    t.equal(connection.texts.at(-1), 'now it is there');
  },
);

t.test('Reloader: ignores files that are still being written, and reports an empty or broken file once', async (t) => {
  const due: (() => void)[] = [];
  const keep = (fn: () => void) => {
    due.push(fn);
    return setTimeout(() => undefined, 0);
  };
  const real = t.intercept(globalThis, 'setInterval', { value: keep });
  const entryWith = (text: string) => `function on_message() mix.websocket():send(require "m") end -- ${text}`;
  const files = { 'entry.lua': entryWith('one'), 'm.lua': 'return "one"' };
  const { write, run, host } = await loadScript(t, files, { reloadSeconds: 1 });
  real.restore();
  const poll = () => {
    for (const fn of due) fn();
  };
  const steps: readonly (readonly [string, string, string])[] = [
    ['entry.lua', '', 'one'],
    ['entry.lua', '-- the beginning of a script', 'one'],
    ['entry.lua', entryWith('two'), 'one'],
    ['m.lua', 'return "two"', 'one'],
  ];
  for (const [name, text, expected] of steps) {
    write(name, text);
    poll();
    t.equal(run(''), expected);
  }
  poll();
  t.equal(run(''), 'two', 'the new version runs once the files are stable');
  for (const [name, text, problem] of [
    ['entry.lua', '', /entry\.lua: the file has become empty/],
    ['entry.lua', 'x = = 1', /entry\.lua:1:/],
    ['m.lua', '', /m\.lua: the file has become empty/],
  ] as const) {
    write(name, text);
    const logged = host.lines.length;
    for (let i = 0; i < 5; i++) poll();
    t.equal(run(''), 'two');
    t.equal(host.lines.length, logged + 1, 'the failure is logged once');
    t.match(host.lines.at(-1), { level: 'error', fields: { problem } });
  }
});

t.test('Reloader: loads a fixed script on an idle node after a version exceeded the CPU limit', async (t) => {
  const {
    write,
    connect,
    sendText: say,
    next,
  } = await watched(t, { 'entry.lua': 'function on_message() mix.websocket():send("one") end' }, { cpuLimitMs: 5 });
  const endless = ['while true do end', 'coroutine.wrap(function() while true do end end)()'];
  for (const [round, broken] of [...endless, ...endless].entries()) {
    const refused = next(REFUSED);
    write('entry.lua', `${broken} -- ${round}`);
    t.match(await refused, /entry\.lua:1: stopped/);
    const taken = next(/scripts reloaded|script reload failed/);
    write('entry.lua', `function on_message() mix.websocket():send("mended ${round}") end`);
    t.match(await taken, RELOADED);
  }
  const connection = connect();
  say(connection, '');
  t.strictSame(connection.texts, ['mended 3']);
});

t.test('Reloader: a suspended callback finishes in the version in which it started', async (t) => {
  const {
    write,
    connect,
    sendText: say,
    next,
    host,
  } = await watched(t, {
    'entry.lua': 'local v = "old" function on_message() mix.mesh.publish("c", "x") mix.websocket():send(v) end',
  });
  host.immediate = false;
  const connection = connect();
  say(connection, '');
  const reloaded = next(RELOADED);
  write('entry.lua', 'function on_message() mix.websocket():send("new") end');
  await reloaded;
  say(connection, '');
  t.strictSame(connection.texts, []);
  host.release();
  t.strictSame(connection.texts, ['old', 'new']);
});

t.test("Reloader: string methods come from the running callback's version", async (t) => {
  const {
    write,
    connect,
    sendText: say,
    next,
    host,
  } = await watched(t, {
    'entry.lua': `function string.mark(s) return s .. " old" end
      function on_message(msg)
        if msg.data == "wait" then mix.mesh.publish("c", "x") end
        mix.websocket():send(msg.data:mark())
      end`,
  });
  const [one, two] = [connect(), connect()];
  const refused = next(REFUSED);
  write('entry.lua', 'function string.mark(s) return s .. " broken" end error(("x"):mark())');
  t.match(await refused, /x broken/);
  say(one, 'after a failed version');
  host.immediate = false;
  say(two, 'wait');
  const reloaded = next(RELOADED);
  write(
    'entry.lua',
    'function string.mark(s) return s .. " new" end function on_message(msg) mix.websocket():send(msg.data:mark()) end',
  );
  await reloaded;
  say(one, 'after the swap');
  host.release();
  say(one, 'at last');
  t.strictSame(one.texts, ['after a failed version old', 'after the swap new', 'at last new']);
  t.strictSame(two.texts, ['wait old']);
});

t.test("Reloader: cancels an old version's timers and rejects new ones from its callbacks", async (t) => {
  const {
    write,
    connect,
    sendText: say,
    next,
    host,
    script,
  } = await watched(t, {
    'entry.lua': `mix.timer.every(0.001, function() print("old tick") end)
      function on_message()
        mix.mesh.publish("c", "x")
        mix.websocket():send((select(2, mix.timer.after(0, function() print("old late") end))))
      end`,
  });
  await next(/old tick/);
  host.immediate = false;
  const connection = connect();
  say(connection, '');
  const reloaded = next(RELOADED);
  const tick = next(/new tick/);
  write('entry.lua', 'mix.timer.every(0.001, function() print("new tick") end)');
  await reloaded;
  await tick;
  host.release();
  t.match(connection.texts[0], /has been replaced/);
  t.equal(script.stats().timers, 1);
  const from = host.lines.findIndex(({ message }) => RELOADED.test(message));
  t.notOk(host.lines.slice(from).some(({ message }) => /old/.test(message)));
});

t.test('require: loads a module once, passes its name, and detects cycles', async (t) => {
  const { host } = await loadScript(t, {
    'entry.lua': `local a, b = require "sub.m", require "sub/m"
      print(a == b, a.name, package.loaded["sub.m"] == a, require("string") == string, require("mix") == mix, require("debug") == debug)
      package.preload["in.the.same.file"] = function(name) return { name = name } end
      print(require("in.the.same.file").name, require("in.the.same.file") == require("in.the.same.file"))
      print(pcall(require, "loop"))`,
    'sub/m.lua': 'return { name = ... }',
    'loop.lua': 'return require "loop2"',
    'loop2.lua': 'return require "loop"',
  });
  t.equal(host.lines[0].message, 'true\tsub.m\ttrue\ttrue\ttrue\ttrue');
  t.equal(host.lines[1].message, 'in.the.same.file\ttrue');
  t.match(host.lines[2].message, /false\t.*circular require/);
});

t.test('require: reloads a module that was removed from package.loaded', async (t) => {
  const { run, write } = await loadScript(t, { 'entry.lua': RUN_ENTRY, 'sub/m.lua': 'return 1' });
  t.equal(run('return require "sub.m"'), '1');
  write('sub/m.lua', 'return 2');
  t.equal(run('return require "sub.m"'), '1');
  t.equal(run('package.loaded["sub.m"] = nil return require "sub.m"'), '2');
  t.equal(run('return require "sub/m"'), '2', 'the other spelling returns the new value');
});

t.test('require: finds modules for a script in the root directory', async (t) => {
  const { folder } = await loadScript(t, { 'entry.lua': '', 'm.lua': 'return 1' });
  const files = new ScriptFiles('/entry.lua');
  const path = join(folder, 'm.lua');
  t.strictSame(files.find(`${folder.slice(1)}/m`), { path });
  t.match(files.read(path), { name: path.slice(1) });
});

t.test('require: can load a module again after its top level failed or was stopped, and lets it suspend', async (t) => {
  const {
    connect,
    sendText: say,
    host,
  } = await loadScript(
    t,
    {
      'entry.lua': `tries = 0
        function on_message(msg) mix.websocket():send(require(msg.data)) end`,
      'fails.lua': 'tries = tries + 1 if tries < 3 then error("try " .. tries) end return "tries: " .. tries',
      'stops.lua': 'tries = tries + 1 while tries < 5 do end return "tries: " .. tries',
      'waits.lua': 'return "counts: " .. mix.mesh.publish("c", "x")',
    },
    { cpuLimitMs: 10 },
  );
  const connection = connect();
  for (const name of ['fails', 'fails', 'fails', 'stops', 'stops', 'waits']) say(connection, name);
  t.strictSame(connection.texts, ['tries: 3', 'tries: 5', 'counts: 1']);
  t.equal(host.errors.length, 3);
  t.notMatch(host.errors.join(), /circular require/);
});

t.test('require: two callbacks can load a module that suspends', async (t) => {
  const {
    connect,
    sendText: say,
    host,
  } = await loadScript(t, {
    'entry.lua': 'function on_message(msg) mix.websocket():send(require "waits") end',
    'waits.lua': 'return "counts: " .. mix.mesh.publish("c", "x")',
  });
  host.immediate = false;
  const [one, two] = [connect(), connect()];
  for (const connection of [one, two]) say(connection, '');
  host.release();
  t.strictSame([one.texts, two.texts], [['counts: 1'], ['counts: 1']]);
  t.strictSame(host.errors, []);
});

t.test('Reloader: repeated reloads do not leak memory', async (t) => {
  const { write, next, script } = await watched(t, { 'entry.lua': 'big = string.rep("x", 1000000)' });
  for (let i = 0; i < 10; i++) {
    const reloaded = next(RELOADED);
    write('entry.lua', `big = string.rep("${i % 10}", 1000000 + ${i})`);
    await reloaded;
  }
  t.ok(script.stats().memoryBytes < 6_000_000, `${script.stats().memoryBytes} bytes`);
});

t.test('Reloader: a failed reload leaves a suspended callback with the string methods of its version', async (t) => {
  const source = (name: string): string => `
    function string.version() return "${name}" end
    function on_message()
      for i = 1, 2 do mix.mesh.publish("c", "x") end
      mix.websocket():send((""):version())
    end`;
  const { host, script, write, connect, sendText } = await loadScript(t, source('old'));
  host.immediate = false;
  const connection = connect();
  sendText(connection, 'start');
  for (const text of [source('new'), 'this is not Lua']) {
    write('entry.lua', text);
    script.reload();
    host.release();
  }
  t.strictSame(connection.texts, ['old']);
});
