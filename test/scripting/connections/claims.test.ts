/** `conn:claims()` on WebSocket, SSE and TCP listeners. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { isIncomplete } from '../../../src/access/claims.js';
import { SECRET, sign } from '../../adapters/centrifuge/servers.js';
import { until } from '../../support/until.js';
import type { FakeConnection } from '../fake-host.js';
import { type Harness, loadScript, REQUEST, RUN_ENTRY } from '../harness.js';

const settings = {
  options: [
    { name: 'token_hmac_secret', value: SECRET },
    { name: 'subscribe', value: '*' },
  ],
  dialect: 'lua54' as const,
};
const groups = Array.from({ length: 100 }, (_, i) => `group-${i}`);
const claims = { sub: 'ann', role: 'courier', groups };
const token = await sign(claims);
const request = { ...REQUEST, requestUri: `/?token=${token}` };

const HANDSHAKE = `
local access = require("access").enforce { login = "message" }
function on_handshake(_, headers, server) return access.handshake(headers, server) end
`;
const ECHO = `${HANDSHAKE}
function on_message(msg)
  local conn = mix.connection()
  if msg.data ~= "" then access.login(conn, msg.data) end
  conn:send(mix.json_encode(conn:claims()))
end`;

let last = 0;
async function logIn({ host, script }: Harness): Promise<FakeConnection> {
  const connection = host.open(String(++last));
  await new Promise((resolve) => script.handshake(connection, request, resolve));
  return connection;
}

async function ask({ sendText }: Harness, connection: FakeConnection, text = ''): Promise<string | undefined> {
  const before = connection.texts.length;
  sendText(connection, text);
  await until(() => connection.texts.length > before || !connection.isOpen);
  return connection.texts[before];
}

t.test('conn:claims: returns all claims of the latest valid token', async (t) => {
  const harness = await loadScript(t, ECHO, settings);
  const connection = await logIn(harness);
  const claimsAfter = async (token: string) => JSON.parse((await ask(harness, connection, token))!);
  t.strictSame(await claimsAfter(''), claims);
  t.strictSame(
    await claimsAfter(await sign({ sub: 'bob', role: 'admin' })),
    claims,
    'a rejected token changes nothing',
  );
  t.strictSame(await claimsAfter(await sign({ sub: 'ann', role: 'guest' })), { sub: 'ann', role: 'guest' });
});

t.test('conn:claims: returns nil without a token', async (t) => {
  t.equal((await loadScript(t, RUN_ENTRY)).run('return mix.connection():claims()'), 'nil');
});

t.test('conn:claims: works in on_sse', async (t) => {
  const lua = `function on_sse(id, request)
    require("access").sse(id, request)
    return false, 403, mix.connection():claims().groups[100]
  end
  require("access").enforce()`;
  const { host, script } = await loadScript(t, lua, settings);
  const decision = await new Promise((resolve) => script.events(host.open('1'), request, ['news'], resolve));
  t.strictSame(decision, { accept: false, status: 403, body: 'group-99' });
});

t.test('conn:claims: works on a TCP listener', async (t) => {
  const lua = `local access, text = require("access").enforce(), require "protocols.text"
  protocol_input, protocol_decode = text.input, text.decode
  function on_message(line)
    local conn = mix.connection()
    conn:send(access.login(conn, line) or conn:claims().groups[100])
  end`;
  const { host, script } = await loadScript(t, lua, { ...settings, protocol: 'socket' });
  const connection = host.open('1');
  script.connected(connection);
  script.received(connection, Buffer.from(`${token}\n`));
  await until(() => connection.texts.length > 0);
  t.strictSame(connection.texts, ['group-99']);
});

t.test('conn:claims: connections keep no large claims if the script does not call it', async (t) => {
  const bundled = readFileSync(new URL('../../../lua/entry.websocket.lua', import.meta.url), 'utf8');
  for (const lua of [bundled, `${HANDSHAKE} -- conn:claims()`])
    t.ok(isIncomplete((await logIn(await loadScript(t, lua, settings))).claims!));
});

t.test('conn:claims: a client whose claims were not kept has to reconnect', async (t) => {
  // The call is not in the source text, as with a module that a callback requires later.
  const harness = await loadScript(t, HANDSHAKE + RUN_ENTRY, settings);
  const code = 'return #mix.connection():claims().groups';
  const early = await logIn(harness);
  t.equal(await ask(harness, early, code), undefined);
  t.match(early.closes, [{ code: 1013 }]);
  t.equal(await ask(harness, await logIn(harness), code), '100');
});

t.test('conn:claims: connections keep their claims after a reload adds the call', async (t) => {
  const harness = await loadScript(t, HANDSHAKE, settings);
  await logIn(harness);
  harness.write('entry.lua', ECHO);
  harness.script.reload();
  t.strictSame(JSON.parse((await ask(harness, await logIn(harness)))!), claims);
});
