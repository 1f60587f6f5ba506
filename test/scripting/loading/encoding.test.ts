/** Text that is not UTF-8 must not fail without a log line. */
import { writeFileSync } from 'node:fs';
import t from 'tap';
import { checkScripts } from '../../../src/node/checks/check-script.js';
import { scripted } from '../../adapters/centrifuge/servers.js';
import { loadSettings } from '../../node/cluster.js';
import { loadScript, RUN_ENTRY } from '../harness.js';

const warningsOf = ({ lines }) => lines.filter(({ level }) => level === 'warn').map((line) => line.message);

t.test('config check: names the line and the encoding of a script that is not UTF-8', async (t) => {
  const server = scripted(t, '', { protocol: 'websocket' });
  const check = (text: string, encoding: BufferEncoding) => {
    writeFileSync(server.entry, text, encoding);
    return checkScripts(loadSettings('node-1', { servers: [server] }));
  };
  const comment = '--[[ Grüße\n]] function on_message() -- für\n';
  const script = `${comment} mix.connection():send("-- Grüße") end`;
  t.match(await check(script, 'latin1'), { problems: [], warnings: [/entry\.lua:3: .* save the file as UTF-8/] });
  t.match(await check(`\ufeff${script}`, 'utf16le'), { problems: [{ text: /UTF-16; save it as UTF-8/ }] });
  t.strictSame(await check(script, 'utf8'), { problems: [], warnings: [], callable: [] });
  t.strictSame(await check(`${comment} end`, 'latin1'), { problems: [], warnings: [], callable: [] });
});

t.test('require: warns about a module that is not UTF-8', async (t) => {
  const { folder, run, host } = await loadScript(t, RUN_ENTRY);
  writeFileSync(`${folder}/texts.lua`, 'return "Grüße"', 'latin1');
  run('require "texts"');
  t.match(warningsOf(host), [/^texts\.lua:1: this line is not valid UTF-8/]);
});

t.test('Lua API: a call that returns an error for invalid UTF-8 logs its line once', async (t) => {
  const { run, host } = await loadScript(t, RUN_ENTRY);
  const calls = [
    'mix.connection():send(bad)',
    'mix.connection():subscribe(bad)',
    'mix.mesh.publish("a", bad)',
    'mix.mesh.publish(bad, "a")',
    'mix.mesh.publish_nowait("a", bad)',
    'mix.mesh.send("1", bad)',
    'mix.mesh.history(bad)',
    'mix.mesh.presence(bad)',
    'mix.map.set("a", "b", bad)',
    'mix.map.set("a", bad, "c")',
    'mix.map.remove("a", bad)',
    'mix.map.update("a", bad, print)',
    'mix.map.get(bad)',
    'mix.json_encode { bad }',
  ];
  for (let i = 0; i < 2; i++) t.equal(run(['local bad = "\\252"', ...calls].join('\n')), 'nil');
  t.strictSame(
    warningsOf(host).map((message) => /^code:(\d+): a string is not valid UTF-8/.exec(message)?.[1]),
    calls.map((_, i) => String(i + 2)),
  );
});

t.test('on_gap: a notice that is not UTF-8 is an error instead of an invalid text frame', async (t) => {
  const { script, host } = await loadScript(t, 'function on_gap() return "\\252" end');
  const decisions: unknown[] = [];
  script.decideGap({ channel: 'a' }, (decision) => decisions.push(decision));
  t.strictSame(decisions, ['close']);
  t.match(host.errors, [/not valid UTF-8/]);
});
