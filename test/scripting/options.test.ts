/** Tests that misspelled function options, listener options and callback names are reported. */
import t from 'tap';
import { schema } from '../../src/config/schema.js';
import { until } from '../support/until.js';
import { loadScript, RUN_ENTRY } from './harness.js';

const MISTYPED: Readonly<Record<string, string>> = {
  'return mix.websocket():subscribe("a", { sinse = "0" })':
    'conn:subscribe: unknown option "sinse"; did you mean "since"?',
  'return mix.mesh.publish("a", "x", "text", { id = "1" })':
    'mix.mesh.publish: unknown option "id"; known: idempotency_key, key',
  'return mix.mesh.history("a", { "0" })':
    'mix.mesh.history: unknown option "1"; known: limit, since, before, reverse, json',
  'return mix.mesh.presence("a", { limits = 0 })': 'mix.mesh.presence: unknown option "limits"; did you mean "limit"?',
  'return mix.websocket():set_presence({ usr = "ann" })':
    'conn:set_presence: unknown option "usr"; did you mean "user"?',
  'return mix.jwt_verify("x", "y", { isuer = "shop" })':
    'mix.jwt_verify: unknown option "isuer"; did you mean "issuer"?',
};

t.test('Lua API: an unknown option raises an error that suggests the closest name', async (t) => {
  const { run } = await loadScript(t, RUN_ENTRY);
  for (const [code, problem] of Object.entries(MISTYPED)) {
    const result = run(code);
    t.ok(result.startsWith('error: ') && result.includes(problem), code, { result });
  }
});

t.test('mix.http.request: an unknown option logs one warning instead of raising an error', async (t) => {
  const { run, host } = await loadScript(t, RUN_ENTRY);
  for (let i = 0; i < 2; i++) run('local r = mix.http.request("GET", "nowhere", { timout = 3 })');
  t.match(host.lines, [
    {
      level: 'warn',
      message: 'mix.http.request: unknown option "timout"; did you mean "timeout"?',
      fields: { script: /:\d+$/ },
    },
  ]);
  t.equal(host.lines.length, 1);
});

t.test('Lua API: an argument error names the function that the script called', async (t) => {
  const redis = schema.parse({ lua: { redis: [{}] } }).lua.redis;
  const { run } = await loadScript(t, RUN_ENTRY, { redis });
  t.match(run('mix.redis.connection("default").command("get", "k")'), /code:1: call it with a colon: redis:command/);
  t.match(
    run('return mix.http.request("http://127.0.0.1/")'),
    /bad argument #2 to 'request' \(string expected, got no value\)/,
  );
  t.match(run('mix.timer.every(-1, print)'), /bad argument #1 to 'every' \(.*, got -1\)/);
});

t.test('mix.server.option: warns about a misspelled listener option', async (t) => {
  const entry =
    'mix.server.option("greeting") mix.server.option("path") function on_message() mix.server.option("later") end';
  const options = ['greting', 'path', 'later', 'mine'].map((name) => ({ name, value: 'x' }));
  const { host } = await loadScript(t, entry, { options });
  await until(() => host.lines.length > 0);
  t.match(host.lines, [{ level: 'warn', message: /"greting" is not used by the script; did you mean "greeting"/ }]);
  t.equal(host.lines.length, 1);
});

t.test('Script: warns about functions that look like callbacks but are never called', async (t) => {
  const warningsFor = async (protocol: 'websocket' | 'socket' | 'centrifuge', ...names: string[]) => {
    const { host } = await loadScript(t, names.map((name) => `function ${name}() end`).join('\n'), { protocol });
    return host.lines.map(({ message }) => message);
  };
  t.strictSame(await warningsFor('websocket', 'on_mesage', 'on_login', 'helper'), [
    'script function on_mesage is never called; did you mean on_message?',
  ]);
  t.strictSame(await warningsFor('websocket', 'protocol_input', 'on_message'), [
    "script function protocol_input is never called because the listener's protocol is websocket (servers[].protocol)",
  ]);
  t.strictSame(
    await warningsFor('socket', 'on_handshake', 'on_connect', 'on_message'),
    [],
    'a script for both protocols causes no warning',
  );
  t.strictSame(await warningsFor('centrifuge', 'on_connect', 'on_subscribe', 'on_rpc', 'on_gap'), []);
});
