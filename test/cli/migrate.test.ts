/** Tests the conversion of CONNMIX configurations by `lumesh migrate`. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { parse } from 'yaml';
import { CommandError } from '../../src/cli/exit.js';
import { migrate } from '../../src/cli/migrate/migrate.js';
import { loadConfig } from '../../src/config/load.js';
import { checkScripts } from '../../src/node/checks/check-script.js';

const CURRENT_CONFIG = `
logging:
  filename: logs/a.log
  level: debug # as in the original, comments are anywhere
prometheus:
  summary:
    maxAge: 600
licenses:
  activationCode: TOPSECRET
access:
  users:
#    - username: nobody
center:
  registry:
    port: 6786
  apiServer:
    port: 7787
    bind: 0.0.0.0
engine:
  centerRegistry: localhost:6786
  meshPoint:
    port: 7788
    bind: 0.0.0.0
  apiServer:
    port: 7789
    bind: 0.0.0.0
    readTimeout: 60
  luavm:
    queue:
      topicSize: 20
      maxTopics: 10
    redis:
      - name: default
        addr: localhost:6379
        password:
        db: 0
        poolSize: 20
        idleTimeout: 300
  servers:
    - port: 7790
      bind: 0.0.0.0
      protocol: websocket
      options:
        - name: path
          value: /chat
      entry: lua/chat.lua
      byteCodeExpires: 10
      readTimeout: 60
    - port: 7791
      protocol: socket
      entry: lua/tcp.lua
      byteCodeExpires: 5
  surprise: 1
constructor: 1
`;

const CHAT = `require("utils.prettyprint")
local rooms = require "rooms"
-- mix.commented.out
function string.trim(s) return s end
function on_message(msg)
  local conn = mix.websocket()
  conn:send(string.trim("mix.quoted"))
  mix.nothing.here(1)
end`;
const ROOMS = `return { join = function(conn) conn:enter("x") os.execute("ls") return conn:subscribe("x") end,
  count = function(...) return #arg end }`;
const TCP = 'function protocol_input(buf) return buf:length() end local function n(_, arg) return arg.n end';

/** Writes the files, runs `migrate`, and returns its output, diagnostics and error. */
async function migrated(t: Test, files: Readonly<Record<string, string>>, file = 'conf/connmix.yaml') {
  const nested: Record<string, Record<string, string>> = {};
  for (const [path, text] of Object.entries(files)) {
    const [folder, name] = path.split('/') as [string, string];
    nested[folder] = { ...nested[folder], [name]: text };
  }
  const folder = t.testdir(nested);
  const printed: string[] = [];
  const messages: string[] = [];
  let error: CommandError | null = null;
  try {
    await migrate(
      join(folder, file),
      (text) => printed.push(text),
      (text) => messages.push(text),
      folder,
    );
  } catch (thrown) {
    if (!(thrown instanceof CommandError)) throw thrown;
    error = thrown;
  }
  return { folder, printed, messages, error };
}

t.test('migrate: converts a CONNMIX 1.0.3 file to a valid configuration and comments on each change', async (t) => {
  const { folder, printed, messages, error } = await migrated(t, {
    'conf/connmix.yaml': CURRENT_CONFIG,
    'lua/chat.lua': CHAT,
    'lua/rooms.lua': ROOMS,
    'lua/tcp.lua': TCP,
  });
  t.match(error, { code: 1, message: 'not understood: engine.surprise, constructor;' });
  const [text = ''] = printed;
  t.match(parse(text), {
    logging: { level: 'debug' },
    api: { grpcPort: 7787, port: 7789, bind: '127.0.0.1' },
    cluster: { port: 7788, bind: '127.0.0.1' },
    lua: {
      queue: { topicSize: 20, maxTopics: 10 },
      redis: [{ name: 'default', addr: 'localhost:6379', db: 0, poolSize: 20 }],
      reloadSeconds: 5,
    },
    servers: [
      { port: 7790, protocol: 'websocket', options: [{ name: 'path', value: '/chat' }], idleTimeoutSeconds: 60 },
      { port: 7791, protocol: 'socket', entry: 'lua/tcp.lua' },
    ],
  });
  t.match(text, /# was 0\.0\.0\.0; without access\.users.*\n +bind: 127\.0\.0\.1/);
  t.match(text, /# was readTimeout\n +idleTimeoutSeconds: 60/);
  t.match(text, /^# {3}logging\.filename: "logs\/a\.log" \(logs go/m);
  t.match(text, /^# {3}engine\.surprise: 1 \(not a known/m);
  t.match(text, /^# {3}constructor: 1 \(not a known/m);
  t.match(text, /^# {3}licenses\.activationCode: … \(/m);
  t.notMatch(text, /TOPSECRET/);
  writeFileSync(join(folder, 'lumesh.yaml'), text);
  t.equal(loadConfig({ file: join(folder, 'lumesh.yaml') }).config.servers.length, 2);
  t.strictSame(messages, [
    'lua/chat.lua: loaded successfully',
    '  chat.lua:8: mix.nothing.here is not available',
    '  rooms.lua:1: os.execute is not available',
    '  rooms.lua:1: conn:enter is not available',
    '  rooms.lua:2: arg is not available',
    'lua/tcp.lua: loaded successfully',
  ]);
});

t.test('migrate: the output passes the checks of a start if the API is reachable from other machines', async (t) => {
  const api = 'access: { users: [{ username: a, password: b }] }\nengine:\n  apiServer: { bind: 0.0.0.0 }\n';
  const listener = '  servers: [{ port: 6790, bind: 0.0.0.0, protocol: websocket, entry: entry.lua }]';
  for (const servers of ['', listener])
    await t.test(servers || 'without listeners', async (t) => {
      const folder = t.testdir({ 'connmix.yaml': api + servers, 'entry.lua': 'function on_message() end' });
      const file = join(folder, 'lumesh.yaml');
      await migrate(
        join(folder, 'connmix.yaml'),
        (text) => writeFileSync(file, text),
        () => {},
        folder,
      );
      const loaded = loadConfig({ file });
      t.strictSame((await checkScripts(loaded)).problems, []);
      t.has(loaded.config.access, { metrics: 'users', health: 'open' });
    });
});

t.test('migrate: converts a file from before 1.0.3, with snake case keys and a single Redis server', async (t) => {
  const { printed, error } = await migrated(t, {
    'conf/connmix.yaml': `
center:
  server:
    port: 7787
engine:
  center_registry: 10.0.0.9:6786
  mesh_point:
    port: 7788
    bind: 0.0.0.0
  luavm:
    queue:
      max: 100
      size: 2000
      full: block
    redis:
      addr: localhost:6379
      pool_size: 20
  servers:
    - port: 7790
      entry: lua/tcp.lua
      bytecode_expires: 10
`,
    'lua/tcp.lua': TCP,
  });
  t.equal(error, null);
  t.match(parse(printed[0]!), {
    api: { grpcPort: 7787 },
    cluster: { port: 7788, bind: '0.0.0.0', seeds: ['10.0.0.9:7788'], secret: /^[\w-]{32}$/ },
    lua: {
      queue: { maxTopics: 100, topicSize: 2000 },
      redis: [{ addr: 'localhost:6379', poolSize: 20 }],
      reloadSeconds: 10,
    },
    servers: [{ port: 7790, protocol: 'socket' }],
  });
  t.match(printed[0], /# was engine\.centerRegistry: 10\.0\.0\.9:6786; lumesh has no center/);
  t.match(printed[0], /full: "block" \(pushing/);
});

t.test('migrate: finds scripts in the usual directories and reports those that fail to load', async (t) => {
  const server = 'engine:\n  servers:\n    - port: 1\n      protocol: websocket\n      entry: ';
  const beside = await migrated(t, { 'conf/connmix.yaml': `${server}chat.lua\n`, 'conf/chat.lua': 'print(1)' });
  t.match(beside.printed[0], /# was chat\.lua; paths are relative.*\n +entry: conf\/chat\.lua/);
  const broken = await migrated(t, { 'conf/connmix.yaml': `${server}lua/a.lua\n`, 'lua/a.lua': 'print(1)\nend' });
  t.equal(broken.printed.length, 1);
  t.match(broken.messages[0], /^lua\/a\.lua: .*a\.lua:2: /);
  t.match(broken.error, { code: 1, message: /1 of 1 scripts failed to load/ });
  const nowhere = await migrated(t, { 'conf/connmix.yaml': `${server}lua/none.lua\n` });
  t.match(nowhere.printed[0], /# script not found/);
  t.match(nowhere.error, { code: 1 });
});

t.test('migrate: resolves YAML aliases', async (t) => {
  const yaml = 'engine:\n  meshPoint: &here\n    port: 0\n    bind: 127.0.0.1\n  apiServer: *here\n';
  const { printed, messages, error } = await migrated(t, { 'conf/connmix.yaml': yaml });
  t.match(parse(printed[0]), { cluster: { port: 0 }, api: { port: 0, bind: '127.0.0.1' } });
  t.strictSame([messages, error], [[], null], 'no script errors are reported if the file names no scripts');
});

t.test('migrate: reports invalid input with its key and line and writes nothing', async (t) => {
  const rows: readonly (readonly [yaml: string, message: RegExp])[] = [
    ['a: [1, 2\nb: 3', /line 2: .*nothing was written/],
    ['a: *b', /Unresolved alias.*nothing was written/],
    ['{"debug":true,"port":6001,"appManager.array.apps":[{"id":"a","secret":"b"}]}', /is for soketi/],
    ['{"debug":true,"port":6001}', /found no setting to convert/],
    ['{}', /found no setting to convert/],
    ['- 1', /line 1: expected "name: value"; nothing was written/],
    [
      'engine:\n  meshPoint:\n    port: many',
      /nothing was written:\n {2}line 3: engine\.meshPoint\.port: "many" is not allowed, expected integer/,
    ],
    ['logging:\n  level: loud', /line 2: logging\.level: "loud" is not allowed, expected one of debug/],
    [
      'access:\n  users:\n    - username: a\n      password: b\n      roles: [admin]',
      /line 5: access\.users\.0\.roles: /,
    ],
    ['engine:\n  servers:\n    - port: 1\n      protocol: ftp', /line 4: engine\.servers\.0\.protocol: "ftp"/],
  ];
  for (const [yaml, message] of rows) {
    const { printed, error } = await migrated(t, { 'conf/connmix.yaml': yaml });
    t.strictSame(printed, [], yaml);
    t.match(error, { code: 2, message }, yaml);
  }
  t.match((await migrated(t, { 'conf/a': '' })).error, { code: 2, message: /no such file/ });
  t.match((await migrated(t, { 'conf/a': '' }, 'conf')).error, { code: 2, message: /directory/ });
});

t.test('loadConfig: accepts an empty password, user list or section, but not an empty number', async (t) => {
  const file = join(
    t.testdir({ 'a.yaml': 'access:\n  users:\nlua:\n  redis:\n    - name: x\n      password:\napi:\n' }),
    'a.yaml',
  );
  const { config } = loadConfig({ file });
  t.strictSame([config.access.users, config.lua.redis[0]?.password], [[], '']);
  writeFileSync(file, 'api:\n  port:\n');
  t.throws(() => loadConfig({ file }), { message: /api\.port: null is not allowed, expected integer/ });
});
