/** Arguments after a function's usual ones. */
import t from 'tap';
import { PARAMETER_COUNTS } from '../../../src/scripting/lua-api/surplus-arguments.js';
import { quietLog } from '../../node/cluster.js';
import { DOCUMENTED } from '../documented.js';
import { FakeHost } from '../fake-host.js';
import { loadScript, RUN_ENTRY } from '../harness.js';

const lines: { level: string; message: string; fields?: unknown }[] = [];
const { run } = await loadScript(t, RUN_ENTRY, {}, Object.assign(new FakeHost(), { log: quietLog(lines) }));
function logOf(code: string): string[] {
  lines.splice(0);
  run(code);
  return lines.map(({ message }) => message);
}

t.test('mix.log: appends further arguments, up to the limit of a line', async (t) => {
  t.strictSame(logOf('mix.log(mix.ERROR, "failed: ", "é", 1, nil, false)'), ['failed: é1nilfalse']);
  const half = 'x'.repeat(4096);
  t.strictSame(logOf('local s = ("x"):rep(4096) mix.log(mix.ERROR, s, s)'), [half + half]);
  t.strictSame(logOf('local s = ("x"):rep(4096) mix.log(mix.ERROR, s, s, s, s)'), [`${half}${half}…`]);
});

t.test('mix.log: a further argument whose __tostring fails does not fail the call', async (t) => {
  const logWith = (body: string): string[] =>
    logOf(`mix.log(mix.ERROR, "a ", setmetatable({ id = 7 }, { __tostring = function(self) ${body} end }), " b")`);
  t.strictSame(logWith('return "user " .. self.id'), ['a user 7 b']);
  t.strictSame(logWith('return self.id'), ['a 7 b']);
  for (const body of ['return "user " .. self.name', 'error(self)', 'return {}'])
    t.strictSame(logWith(body), ['a <__tostring failed> b'], body);
});

t.test('mix.http.request: warns about an unknown name in auth', async (t) => {
  t.strictSame(logOf('mix.http.request("GET", "no URL", { auth = { user = "ann", passwrd = "x" } })'), [
    'mix.http.request: auth: unknown option "passwrd"; did you mean "password"?',
  ]);
});

t.test('Surplus arguments: each line causes one warning, and the call succeeds', async (t) => {
  t.match(logOf('for i = 1, 3 do assert(mix.timer.cancel(mix.timer.after(9, print, i))) end'), [
    /^mix\.timer\.after: argument #3 \(a number\) is ignored; .*closure/,
  ]);
  t.match(lines, [{ level: 'warn', fields: { script: 'code:1' } }]);
  t.equal(run('return mix.json_encode({ 1 }, { pretty = true })'), '[1]');
  t.match(lines.at(-1), { message: /^mix\.json_encode: argument #2 \(a table\)/ });
  t.match(logOf('mix.connection():send("a", "text", {})'), [/^conn:send: argument #3 \(a table\)/]);
  t.equal(logOf('mix.sha1("a", true)\n'.repeat(30)).length, 20);
});

t.test('Surplus arguments: nil and the count of string.gsub cause no warning', async (t) => {
  t.strictSame(logOf('mix.md5("a", nil) mix.md5(("a b"):gsub(" ", "")) mix.connection():send("a", "text")'), []);
});

t.test('Surplus arguments: every listed function is checked after its documented parameters', async (t) => {
  for (const [name, count] of PARAMETER_COUNTS) {
    const { signature } = DOCUMENTED.find((entry) => entry.name === name)!;
    const parameters = signature.replace(/.*\(|\)$/g, '').replace(/\{.*\}|"text"\|"binary"/, 'value');
    t.equal(parameters.match(/\w+/g)?.length ?? 0, count, name);
    if (name === 'mix.sha1') continue;
    const call = `\n${name.replace('conn:', 'mix.connection():')}(${'nil, '.repeat(count)}true)`;
    t.ok(logOf(call)[0]?.startsWith(`${name}: argument #${count + 1} `), name);
  }
});
