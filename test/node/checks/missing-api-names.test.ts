import { join } from 'node:path';
import t from 'tap';
import { checkConfig } from '../../../src/cli/config-command.js';

async function warningsOf(t, files) {
  const entry = join(t.testdir(files), 'entry.lua');
  const warnings = [];
  const warn = (text) => warnings.push(text);
  await checkConfig({ settings: { servers: [{ entry }] } }, () => {}, warn);
  return warnings.filter((text) => text.includes('Lua API'));
}

t.test('config check: names a removed function that a module calls only in a callback', async (t) => {
  const files = {
    'entry.lua': 'local old = require("old")\nfunction on_message(conn) old.check(conn) end',
    'old.lua': 'return { check = function()\n  mix.access.set_origin("a")\nend }',
  };
  const [warning, ...others] = await warningsOf(t, files);
  t.match(warning, /entry\.lua: old\.lua:2: mix\.access\.set_origin is not in the Lua API; .* upgrade notes$/);
  t.strictSame(others, []);
});

t.test(
  'config check: accepts API names, names that the script adds, and text that only looks like a name',
  async (t) => {
    const script = `function mix.greet() end
    mix.own = { value = 1 }
    function on_message()
      mix.greet() -- mix.gone
      mix.mesh.publish(mix.own.value, "mix.gone")
      local string = { own = 1 }
      return string.own
    end`;
    t.strictSame(await warningsOf(t, { 'entry.lua': script }), []);
  },
);

t.test('config check: names the line of a mistyped function in a script of 20,000 lines', async (t) => {
  const script = `function on_message(conn)\n${'conn.sent = mix.mesh.publish("a", "b")\n'.repeat(20_000)}mix.mesh.publsh()\nend`;
  t.match(await warningsOf(t, { 'entry.lua': script }), [/entry\.lua:20002: mix\.mesh\.publsh is not/]);
});
