/** Tests the permissions of clients without a token. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { tokenOf } from '../../node/tokens.js';
import { enforcing, GUARDED, load, RULES } from './harness.js';

const OPTIONAL = `${enforcing('optional')} function on_sse() return true end`;
const ACCESS = readFileSync('lua/access.lua', 'utf8');
const { host, open } = await load(t, OPTIONAL);

t.test('Optional login: a guest gets the subscribe rule and nothing else, until it logs in', async (t) => {
  const [ann, guest] = [await open('ann'), await open()];
  t.strictSame([guest.decision, guest.connection.refusals], [{ accept: true }, []]);
  t.equal(await guest.call('access.refusal(conn, "subscribe", "news.a") or conn:subscribe("news.a")'), 'nil');
  t.match(await guest.call('mix.mesh.history("news.a")'), /no_history$/);
  for (const channel of ['user:', 'user:ann']) t.match(await guest.call(`conn:subscribe("${channel}")`), /forbidden$/);
  for (const call of [
    'mix.mesh.publish("news.a", "x")',
    'access.refusal(conn, "publish", "news.a")',
    'access.map_refusal(conn, "news.a")',
    'mix.map.remove("news.a", "k", { as_client = true })',
    'mix.queue.push("a", 1)',
    `mix.mesh.send("${ann.connection.id}", "x")`,
    `mix.connection("${ann.connection.id}"):subscribe("news.a")`,
  ])
    t.match(await guest.call(call), /log in first/, call);
  for (const call of ['conn:set_user("guest-7")', 'conn:set_presence { user = "guest-7" }'])
    t.match(await guest.call(call), /^error: .*may not choose its user.*nickname.*logs the client in/, call);
  t.match(await guest.call('access.login(conn, nil, {})'), /token_missing$/);
  t.strictSame(host.published, []);
  await guest.call(`access.login(conn, "${await tokenOf('ann')}")`);
  for (const { call } of [ann, guest])
    t.equal(await call('conn:subscribe("user:ann") or mix.mesh.publish_nowait("news.a", "x")'), 'nil');
});

t.test('Optional login: refuses a wrong token, and checks the channels of an SSE guest', async (t) => {
  for (const channels of [undefined, ['news.a']]) {
    t.match((await open(undefined, { channels, query: 'token=wrong' })).decision, { status: 401 });
    t.match((await open('ann', { channels, claims: { exp: 1 } })).decision, { status: 401 });
    for (const query of ['', 'token=', 'explain=true'])
      t.strictSame((await open(undefined, { channels, query })).decision, { accept: true });
  }
  t.match((await open(undefined, { channels: ['user:ann'] })).decision, { status: 403 });
});

t.test('Optional login: on_close runs for exactly the clients that on_handshake has seen', async (t) => {
  const { host, script, open } = await load(
    t,
    `${OPTIONAL} function on_handshake() mix.connection():send("full") return false end
    function on_close(id) access.as_server(mix.mesh.publish_nowait, "left", id) end`,
  );
  for (const query of ['', 'token=wrong&explain=true'])
    script.closed((await open(undefined, { query })).connection, null);
  t.match(host.published, [{ text: '1' }]);
});

t.test('Optional login: a new version that requires a login disconnects the guests', async (t) => {
  const { script, write, open } = await load(t, OPTIONAL);
  const clients = [await open(), await open(undefined, { channels: ['news.a'] }), await open('ann')];
  const closeCodesAfter = async (lua: string) => {
    write('entry.lua', lua);
    script.reload();
    await clients[2].call('1');
    return clients.map(({ connection }) => connection.closes[0]?.code);
  };
  t.strictSame(await closeCodesAfter(`${OPTIONAL} -- edited`), [undefined, undefined, undefined]);
  t.strictSame(await closeCodesAfter(enforcing()), [1013, 1013, undefined]);
});

t.test('Optional login: needs a key and the current access.lua', async (t) => {
  await t.rejects(load(t, OPTIONAL, RULES), { message: /needs a token key/ });
  const outdated = ACCESS.replace(', { guests = true }', '');
  await t.rejects(load(t, { 'entry.lua': OPTIONAL, 'access.lua': outdated }), { message: /outdated copy/ });
});

t.test('Centrifugo guests: write only if allow_publish_for_anonymous is set', async (t) => {
  for (const allowed of [undefined, true, false]) {
    const explicit = allowed === undefined ? {} : { allow_publish_for_anonymous: allowed };
    const options = { ...GUARDED, allow_anonymous_connect_without_token: true, ...explicit };
    const { host, script } = await load(t, enforcing(), options, { protocol: 'centrifuge' });
    const guest = host.open('1');
    script.begin(guest);
    script.message(guest, Buffer.from('return select(2, mix.map.remove("news.a", "k", { as_client = true }))'), false);
    t.match(guest.texts, [allowed ? /not a map/ : /allow_publish_for_anonymous is off/], "a script's map write");
  }
});
