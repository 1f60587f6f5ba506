import { join } from 'node:path';
import t from 'tap';
import { checkConfig } from '../../../src/cli/config-command.js';

/** Returns the place and name of each call that `config check` reports. */
async function reportedCalls(t, files, yaml = 'servers: [{ entry: entry.lua }]') {
  const file = join(t.testdir({ ...files, 'lumesh.yaml': yaml }), 'lumesh.yaml');
  const calls = [];
  const warn = (text) => calls.push(...(/\S+: \S+(?= is not in the Lua API)/.exec(text) ?? []));
  await checkConfig({ file }, () => {}, warn);
  return calls;
}

t.test('config check: names a removed function once, although two listeners load its module', async (t) => {
  const files = {
    'entry.lua': 'local old = require("old")\nfunction on_message(conn) old.check(conn) end',
    'old.lua': `return { check = function(headers)
      if headers["Origin"] then mix.access.set_origin(headers["Origin"]) end
    end }`,
  };
  const yaml = 'servers: [{ entry: entry.lua }, { entry: entry.lua, port: 7000 }]';
  t.strictSame(await reportedCalls(t, files, yaml), ['old.lua:2: mix.access.set_origin']);
});

t.test('config check: finds calls after any token, in a script at the default path', async (t) => {
  const script = `function on_message(conn)
    local mesh, x = mix.mesh, 1
    mix.mesh.one()
    x = "a" .. mix.two{}
    return mix.three ()
  end`;
  t.strictSame(
    await reportedCalls(t, { lua: { 'entry.websocket.lua': script } }, 'servers: [{}]'),
    ['3: mix.mesh.one', '4: mix.two', '5: mix.three'].map((call) => `entry.websocket.lua:${call}`),
  );
});

t.test('config check: accepts names that the script tests or adds, and text that only looks like a call', async (t) => {
  const script = `function on_message(conn)
    function mix.greet() end
    mix.greet() -- mix.gone()
    mix.state = mix.state or { count = print }
    mix.state.count("mix.gone()")
    if mix.newer then mix.newer() end
    conn.mix.field(conn . mix.spaced(), remix.other())
    local string = { own = print }
    return string.own()
  end`;
  t.strictSame(await reportedCalls(t, { 'entry.lua': script }), []);
});

t.test('config check: names the line of a mistyped function in a script of 20,000 lines', async (t) => {
  const script = `function on_message(conn)\n${'conn.sent = mix.mesh.publish("a", "b")\n'.repeat(20_000)}mix.mesh.publsh()\nend`;
  t.strictSame(await reportedCalls(t, { 'entry.lua': script }), ['entry.lua:20002: mix.mesh.publsh']);
});
