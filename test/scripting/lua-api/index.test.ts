/**
 * Tests the Lua API's binary safety and argument errors. ../contract.test.ts covers the return values of each function.
 */
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from 'tap';
import { schema } from '../../../src/config/schema.js';
import { json } from '../../../src/scripting/lua-api/data/json.js';
import { jwt } from '../../../src/scripting/lua-api/data/jwt.js';
import { pure } from '../../../src/scripting/lua-api/data/utilities.js';
import { http } from '../../../src/scripting/lua-api/network/http.js';
import { redis } from '../../../src/scripting/lua-api/network/redis.js';
import { claimPort } from '../../support/ports.js';
import { BareVm } from './bare-vm.js';
import { hasRedis, RedisServer } from './redis-server.js';

const redisServer = new RedisServer(await claimPort());
const { lua } = schema.parse({ lua: { redis: [{ name: 'main', addr: redisServer.addr }] } });
const vm = await BareVm.open(
  json,
  pure,
  jwt(
    () => null,
    () => 0,
  ),
  redis(lua.redis),
  http(lua.http),
);
t.teardown(() => vm.close());

/** Runs code and returns its results through JSON, so that tables can be compared. */
async function results(code: string, ...args: (string | Buffer)[]): Promise<unknown[]> {
  const text = await vm.value(
    `local r = table.pack((function(...) ${code} end)(...))
     for i = 1, r.n do if r[i] == nil then r[i] = mix.null end end
     r.n = nil
     local s, err = mix.json_encode(next(r) and r or mix.empty_array)
     return s or err`,
    ...args,
  );
  return JSON.parse(Buffer.from(text as string, 'latin1').toString());
}
const raised = (code: string) =>
  vm.value(`local ok, err = pcall(function() ${code} end) return not ok and tostring(err)`);

t.test('Lua API: binary functions preserve every byte value', async (t) => {
  const all = Buffer.from(Array.from({ length: 256 }, (_, i) => i));
  t.equal(await vm.value('return mix.base64_decode(mix.base64_encode((...)))', all), all.toString('latin1'));
  t.equal(await vm.value('return mix.bytes_tostring({(...):byte(1, -1)})', all), all.toString('latin1'));
  t.equal(await vm.value('return mix.php_unpack("H*", mix.php_pack("a*", (...)))[1]', all), all.toString('hex'));
  t.equal(
    await vm.value('local s = ... return table.concat(mix.str_split(s, "\\0"), "\\0")', all),
    all.toString('latin1'),
  );
});

t.test('Lua API: an invalid argument raises a script error', async (t) => {
  t.match(await raised('mix.md5()'), /bad argument #1 .*string expected, got no value/);
  t.match(await raised('mix.base64_encode({})'), /string expected, got table/);
  t.match(await raised('mix.bytes_tostring({1, 300})'), /element 2 is not an integer from 0 to 255/);
  t.match(await raised('mix.bytes_tostring("x")'), /table expected, got string/);
  t.match(
    await raised('mix.php_pack("n", {})'),
    /bad argument #2 to 'php_pack' \(string or number expected, got table\)/,
  );
  t.match(await raised('mix.jwt_verify("a", "b", 5)'), /mix.jwt_verify: argument #3 must be a table, not number/);
  t.match(
    await raised('mix.jwt_verify("a", "b", {clock_tolerance = "x"})'),
    /clock_tolerance must be a number, not string/,
  );
  t.match(await raised('mix.http.request("GET", "http://x", {headers = 5})'), /headers must be a table, not number/);
  t.match(
    await raised('mix.http.request("GET", "http://x", {headers = {a = {}}})'),
    /headers.a must be a string, not table/,
  );
  t.match(
    await raised('mix.http.request("GET", "http://x", {timeout = "soon"})'),
    /timeout must be a number of seconds or a duration/,
  );
});

t.test('mix.jwt_verify: preserves 64-bit integers in claims', async (t) => {
  const parts = ['{"alg":"HS256"}', '{"id":9007199254740993,"aud":"shop"}'];
  const signed = parts.map((part) => Buffer.from(part).toString('base64url')).join('.');
  const token = `${signed}.${createHmac('sha256', 'secret').update(signed).digest('base64url')}`;
  t.equal(await vm.value('return mix.jwt_verify((...), "secret", {audience = {"shop"}}).id', token), 9007199254740993n);
});

t.test('mix.http.request: returns the status, body, cookies and case-insensitive headers', async (t) => {
  const server = createServer((request, response) => {
    response.setHeader('Set-Cookie', ['sid=1; HttpOnly', 'lang=de']);
    response.setHeader('X-Bytes', Buffer.from('ü').toString('latin1'));
    response.setHeader('X-Url', request.url ?? '');
    response.writeHead(201).end(Buffer.from([0, 255]));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.closeAllConnections());
  t.teardown(() => server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/p`;
  t.strictSame(
    await results(
      `local r, err = mix.http.request("get", (...), { query = { ["a b"] = "ü&" }, timeout = 5 })
       return r.status_code, r.body == "\\0\\255", r.body_size, r.headers["x-url"], r.headers["X-URL"], r.cookies, r.url, err`,
      url,
    ),
    [
      201,
      true,
      2,
      '/p?a%20b=%C3%BC%26',
      '/p?a%20b=%C3%BC%26',
      { sid: '1', lang: 'de' },
      `${url}?a%20b=%C3%BC%26`,
      null,
    ],
  );
  t.strictSame(
    await results('local r = mix.http.request("GET", (...), { query = "ü=1" }) return r.headers["x-url"]', url),
    ['/p?%C3%BC=1'],
  );
  t.strictSame(await results('return mix.http.request("GET", (...)).headers["x-bytes"] == "\\xc3\\xbc"', url), [true]);
  t.match(await results('return mix.http.request("GET", "http://127.0.0.1:1/")'), [null, /ECONNREFUSED/]);
});

t.test('mix.redis: returns errors for an unknown name and an unreachable server', async (t) => {
  t.strictSame(await results('return mix.redis.connection("other")'), [
    null,
    'the configuration has no Redis server "other" (lua.redis)',
  ]);
  t.match(await results('return mix.redis.connection("main"):command("ping")'), [
    null,
    /^Redis "main" at .* is not reachable/,
  ]);
  t.match(
    await raised('mix.redis.connection("main"):command("set", {})'),
    /bad argument #2 to 'command' \(string or number expected, got table\)/,
  );
});

if (!hasRedis) t.pass('redis-server is not installed (apt-get install redis-server)', { skip: true });
else {
  t.test('mix.redis: converts replies to Lua values', async (t) => {
    await redisServer.start();
    t.teardown(() => redisServer.stop());
    await vm.run('r = mix.redis.connection("main") repeat until r:command("ping") == "PONG"');
    t.strictSame(
      await results(
        'return r:command("set", "k", 5), r:command("get", "k"), r:command("incr", "k"), r:command("get", "no")',
      ),
      ['OK', '5', 6, null],
    );
    t.strictSame(
      await results(
        'r:command("rpush", "l", "a", 1.5) return r:command("lrange", "l", 0, -1), r:command("mget", "k", "no")',
      ),
      [
        ['a', '1.5'],
        ['6', false],
      ],
    );
    t.strictSame(await results('return r:command("eval", "return {1, {redis.error_reply(\\"NO way\\")}}", 0)'), [
      [1, [{ err: 'NO way' }]],
    ]);
    t.equal(
      await vm.value('return mix.json_encode({ r:command("lrange", "none", 0, -1) })'),
      '[[]]',
      'an empty reply list is encoded as an array',
    );
    t.match(await results('return r:command("incr", "l")'), [null, /^WRONGTYPE/]);
    t.equal(
      await vm.value('r:command("set", "b", (...)) return r:command("get", "b")', Buffer.from([0, 255, 13, 10])),
      '\0\xff\r\n',
    );
    t.equal(await vm.value('return mix.redis.connection("main") == mix.redis.connection("main")'), true);
  });
}
