/** Tests reloads, warnings and collections in a VM whose memory is filling up. */
import t from 'tap';
import { scriptWarnings } from '../../../../src/node/monitoring/script-health.js';
import type { CallbackDeps } from '../../../../src/scripting/callbacks/callbacks.js';
import { type Harness, loadScript, RUN_ENTRY } from '../../../scripting/harness.js';

const MB = 2 ** 20;
const LIMITS = { memoryLimitMb: 8, cpuLimitMs: 20_000 };
/** `fill` uses up the memory, and `grow` adds the given number of megabytes. */
const LEAKING = `${RUN_ENTRY}
  local seen = {}
  function fill()
    while pcall(function() seen[#seen + 1] = string.rep("x", 1000) .. #seen end) do end
    while pcall(function() seen.list = { seen.list } end) do end
  end
  function grow(mb) for i = 1, mb * 100 do seen[#seen + 1] = string.rep("x", 10400) end end
  function clear() seen = {} end
`;

const depsOf = (script: Harness['script']): CallbackDeps => (script as unknown as { deps: CallbackDeps }).deps;

function reload({ write, script }: Harness, source: string): string | null {
  write('entry.lua', source);
  script.reload();
  return script.about().refused;
}

/** Returns the number of megabytes at which the VM refuses allocations. */
function measureLimit({ run }: Harness): number {
  const kilobytes = run(`
    local list, peak = nil, 0
    pcall(function() while true do list = { list, string.rep("x", 1000) } peak = collectgarbage("count") end end)
    list = nil
    return peak`);
  return Math.round(Number(kilobytes) / 1024);
}

/** Runs the script's memory check as if the given number of seconds had passed since this call. */
function watch({ script, host }: Harness) {
  const warning = depsOf(script).reloader.memoryWarning;
  const start = performance.now();
  const check = (seconds: number): string[] => {
    host.lines.length = 0;
    warning.check(start + seconds * 1000);
    return host.lines.map(({ message }) => message);
  };
  return { warning, check };
}

t.test('Reloader: repeatedly replaces a version that has filled the VM', async (t) => {
  const versions = {
    small: LEAKING,
    'large source': `${LEAKING} words = { ${Array.from({ length: 60_000 }, (_, i) => `"word number ${i}"`).join()} }`,
    'large top level': `${LEAKING} grow(6)`,
  };
  const harness = await loadScript(t, LEAKING, LIMITS);
  for (const [name, source] of Object.entries(versions)) {
    harness.run('fill()');
    t.equal(reload(harness, source), null, name);
    t.equal(measureLimit(harness), 8);
  }
  reload(harness, LEAKING);
  t.ok(harness.script.stats().memoryBytes < MB);
  t.ok(harness.script.stats().reservedBytes <= 25 * MB);
});

t.test('Reloader: replaces a version whose small objects have filled the heap below the limit', async (t) => {
  const harness = await loadScript(t, RUN_ENTRY, { ...LIMITS, memoryLimitMb: 48 });
  harness.run('while true do list = { list } end');
  t.ok(harness.script.stats().memoryBytes < 44 * MB);
  t.equal(reload(harness, `${LEAKING} grow(20)`), null);
});

t.test('Reloader: a failed reload restores the limit and frees its data', async (t) => {
  const harness = await loadScript(t, `${LEAKING} grow(5)`, LIMITS);
  const failing = `${LEAKING} function string.grow() grow(1) end grow(6) error("oops")`;
  for (let i = 0; i < 3; i++) t.match(reload(harness, failing), /oops/);
  t.ok(harness.script.stats().memoryBytes < 6 * MB);
  t.match(scriptWarnings([harness.script])[0], /cannot be restarted.*oops/);
  harness.run('fill()');
  t.equal(Math.round(harness.script.stats().memoryBytes / MB), 8);
});

t.test('Reloader: blames the files for a lack of memory only if the VM was nearly empty', async (t) => {
  const harness = await loadScript(t, LEAKING, LIMITS);
  t.match(reload(harness, `${LEAKING} grow(9)`), /not enough memory/);
  t.match(scriptWarnings([harness.script])[0], /cannot be restarted/);
  harness.run('grow(3)');
  t.match(reload(harness, `${LEAKING} grow(9)`), /not enough memory/);
  t.match(scriptWarnings([harness.script])[0], /not reloaded because its Lua VM ran out of memory/);
  t.match(harness.host.lines.at(-1)?.message, /failed for lack of memory/);
  reload(harness, 'this is not Lua');
  t.match(scriptWarnings([harness.script])[0], /cannot be restarted/);
});

t.test('Reloader: the new version runs while a suspended callback keeps the previous data', async (t) => {
  const harness = await loadScript(t, LEAKING, LIMITS);
  const { host, run } = harness;
  host.immediate = false;
  run('mix.mesh.publish("c", "x") return fill');
  run('fill()');
  t.equal(reload(harness, `${LEAKING} grow(1)`), null);
  t.equal(run('return #string.rep("x", 300000)'), '300000');
  const { warning, check } = watch(harness);
  t.strictSame(check(-100), []);
  t.match(check(100), [/Largest tables: local seen \(entries: 100,/]);
  host.release();
  check(200);
  t.equal(warning.text, null);
  t.equal(measureLimit(harness), 8);
});

t.test('Reloader: versions that stay suspended take at most twice the limit', async (t) => {
  const source = `${LEAKING} grow(5)`;
  const harness = await loadScript(t, source, LIMITS);
  harness.host.immediate = false;
  const loaded = [1, 2, 3].map(() => {
    harness.run('mix.mesh.publish("c", "x") return fill');
    return reload(harness, source) === null;
  });
  t.strictSame(loaded, [true, true, false]);
  t.notMatch(scriptWarnings([harness.script])[0], /cannot be restarted/);
  t.equal(harness.run('return 1 + 1'), '2');
});

t.test('Reloader: does not block the node for a collection if both versions fit', async (t) => {
  const harness = await loadScript(t, `${LEAKING} grow(4.5)`, LIMITS);
  const { memory } = depsOf(harness.script).vm;
  const collections = t.capture(memory, 'collect', memory.collect);
  t.match(reload(harness, 'this is not Lua'), /syntax error/);
  t.equal(reload(harness, LEAKING), null);
  t.equal(collections.calls.length, 0);
  t.strictSame(watch(harness).check(10), []);
  t.ok(harness.script.stats().memoryBytes < MB);
});

t.test('Reloader: logs the version as its hash', async (t) => {
  const harness = await loadScript(t, RUN_ENTRY);
  reload(harness, LEAKING);
  t.has(harness.host.lines.at(-1)?.fields, { event: 'scripts_reloaded', version: harness.script.about().version });
});

t.test('MemoryWarning: ignores garbage, repeats after growth, and ends when the data is freed', async (t) => {
  const harness = await loadScript(t, LEAKING, LIMITS);
  const { warning, check } = watch(harness);
  harness.run('grow(5) clear()');
  t.strictSame(check(0), []);
  harness.run('grow(5)');
  t.match(check(60), [/entry.lua retains 5\.\d MB of its 8.0 MB.*: local seen \(entries: 500, about 5.0 MB\)\./]);
  t.ok(harness.script.about().retainedRatio > 0.6);
  t.strictSame(check(1000), []);
  harness.run('grow(1)');
  t.match(check(2000), [/entries: 600/]);
  harness.run('clear()');
  check(3000);
  t.equal(warning.text, null);
  t.ok(harness.script.about().retainedRatio < 0.1);
  harness.run('grow(5)');
  t.match(check(4000), [/entries: 500/]);
  t.match(scriptWarnings([harness.script]), [/entries: 500/]);
  reload(harness, `${LEAKING} grow(4.5)`);
  t.strictSame(scriptWarnings([harness.script]), []);
  t.match(check(5000), [/entries: 450/]);
});

t.test('MemoryWarning: names the variable that holds the data', async (t) => {
  const fill = (table: string): string => `for i = 1, 5000 do ${table}["key" .. i] = { string.rep("x", 800) } end`;
  const cases: [entry: string, expected: RegExp][] = [
    [`users = {} users.self = users ${fill('users')}`, /tables: global users \(entries: 5001, about 4\.\d MB\)\./],
    [`rooms = { a = { log = {} } } ${fill('rooms.a.log')}`, /tables: global rooms \(entries: 1, about 4\.\d MB\)\./],
    [`flags = {} for i = 30, 0, -1 do flags[1 << i] = i end big = {} ${fill('big')}`, /tables: global big [^)]+\)\./],
    ['require "module"', /tables: local cached \(entries: 5000,/],
    [`local due = {} mix.timer.every(3600, function() return due end) ${fill('due')}`, /tables: local due /],
    ['text = string.rep("x", 2200000) other = text .. "y"', /No large table was found/],
  ];
  const module = `local cached = {} ${fill('cached')} return { get = function(key) return cached[key] end }`;
  for (const [entry, expected] of cases) {
    const harness = await loadScript(t, { 'entry.lua': entry, 'module.lua': module }, LIMITS);
    t.match(watch(harness).check(0), [expected], entry);
  }
});

t.test('Memory limit: a callback that fails in a full VM rarely causes a second collection', async (t) => {
  const harness = await loadScript(t, `${LEAKING} grow(5)`, LIMITS);
  const { memory } = depsOf(harness.script).vm;
  harness.run('big = string.rep("x", 1000000)');
  const collections = t.capture(memory, 'collect', memory.collect);
  const connection = harness.connect();
  for (let i = 0; i < 18; i++) harness.sendText(connection, 'return big .. big .. big .. big');
  t.strictSame(connection.texts, Array(18).fill('error: not enough memory'));
  t.ok(collections.calls.length <= 3, `${collections.calls.length} collections`);
  // Lua does not collect garbage for a string buffer, so that failure must always cause a collection.
  harness.sendText(connection, 'clear() return #string.rep("x", 2500000)');
  t.equal(harness.run('return #string.rep("x", 2500000)'), '2500000');
});
