/** Checks scripts with the Lua Language Server and the annotations in lua/meta. */
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { temporaryDirectory } from '../../support/directories.js';

const PROGRAM = 'lua-language-server';
const skip = spawnSync(PROGRAM, ['--version']).status !== 0 && `${PROGRAM} is not installed`;

const typed = (type: string, table: string): string => `do ---@type lumesh.${type}\nlocal _ = ${table} end`;
/** `NAME` stands for a valid name in one script, and for its misspelling in another. */
const CASES: readonly (readonly [code: string, valid: string, misspelled: string])[] = [
  ['mix.http.request("GET", "u", { NAME = 1, headers = { Any = "x" } })', 'timeout', 'timout'],
  ['mix.http.request("GET", "u", { auth = { NAME = "x" } })', 'password', 'passwd'],
  ['mix.mesh.history("a", { NAME = 1 })', 'limit', 'limt'],
  ['mix.mesh.history("a", { json = true, NAME = 1 })', 'limit', 'limt'],
  ['mix.mesh.presence("a", { NAME = 1 })', 'limit', 'limt'],
  ['mix.mesh.publish("a", "b", "text", { NAME = { "p" } })', 'erases', 'erase'],
  ['mix.map.set("a", "k", "v", "text", { NAME = "new" })', 'only', 'onyl'],
  ['mix.jwt_verify("t", "s", { NAME = "shop" })', 'issuer', 'isuer'],
  ['mix.connection():subscribe("a", { NAME = true })', 'positions', 'position'],
  ['mix.connection():set_presence({ NAME = "ann" })', 'user', 'usr'],
  ['require("access").enforce({ NAME = "script" })', 'login', 'logn'],
  ['require("deadlines")("a", print, { NAME = 1 })', 'concurrency', 'concurency'],
  ['function on_subscribe() return { NAME = 1 } --[[@as lumesh.OnSubscribeResult]] end', 'expire_at', 'expires_at'],
  [typed('OnHandshakeResult', '{ NAME = "mqtt" }'), 'protocol', 'protocl'],
  [typed('OnConnectResult', '{ NAME = { "a" }, info = { any = 1 } }'), 'channels', 'channel'],
  [typed('OnConnectResult', '{ channels = { a = { NAME = 1 } } }'), 'expire_at', 'expires_at'],
  [typed('OnSubscribeResult', '{ NAME = 1 }'), 'expire_at', 'expires_at'],
  [typed('OnSubscribeResult', '{ override = { presence = { NAME = true } } }'), 'value', 'val'],
  [typed('OnPublishResult', '{ NAME = true }'), 'skip_history', 'skipHistory'],
  [typed('OnRefreshResult', '{ NAME = 1 }'), 'expire_at', 'expires_at'],
  [typed('DeadlineResult', '{ NAME = 1 }'), 'again', 'agian'],
];

t.test('Lua Language Server: reports misspelled options and result fields, and no valid ones', { skip }, async (t) => {
  const folder = temporaryDirectory(t);
  cpSync(new URL('../../../lua/meta', import.meta.url), join(folder, '.lumesh/meta'), { recursive: true });
  cpSync(new URL('../../../templates/editor/.luarc.json', import.meta.url), join(folder, '.luarc.json'));
  for (const [i, [code, ...names]] of CASES.entries())
    for (const name of names) writeFileSync(join(folder, `${i}-${name}.lua`), code.replace('NAME', name));
  const output = join(folder, 'report.json');
  const paths = [`--logpath=${folder}/.log`, `--metapath=${folder}/.meta`, `--check_out_path=${output}`];
  spawnSync(PROGRAM, [`--check=${folder}`, '--check_format=json', ...paths]);
  const report: Record<string, { message: string }[]> = JSON.parse(readFileSync(output, 'utf8'));
  const messages = (file: string): string[] =>
    report[pathToFileURL(join(folder, file)).href]?.map(({ message }) => message) ?? [];
  for (const [i, [code, valid, misspelled]] of CASES.entries()) {
    t.strictSame(messages(`${i}-${valid}.lua`), [], `${code} with ${valid}`);
    t.match(messages(`${i}-${misspelled}.lua`).join(), 'lumesh.UnknownField', `${code} with ${misspelled}`);
  }
});
