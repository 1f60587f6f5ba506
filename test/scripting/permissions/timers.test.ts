/** Tests whose permissions a timer has. */
import t, { type Test } from 'tap';
import { TOKEN_SECRET } from '../../node/tokens.js';
import { RUN_ENTRY } from '../harness.js';
import { load } from './harness.js';

/** `later(channel)` publishes from a timer, and returns the timer's ID. */
const HELPERS = `${RUN_ENTRY}
  function later(channel) return mix.timer.after(3600, function() mix.mesh.publish_nowait(channel, "x") end) end`;
const withOptions = (options: string) => `access = require("access").enforce { ${options} } ${HELPERS}`;
const DECLARE_JOB = 'require("deadlines")("jobs", print).every("name", 60)';

async function start(t: Test, lua: string, options?: object) {
  const harness = await load(t, lua, options);
  /** Runs the pending timers, and returns the channels that they have published to. */
  const fire = (): string[] => {
    harness.script.advance(3_600_000);
    return harness.host.published.splice(0).map(({ channel }) => channel);
  };
  return { ...harness, fire };
}

t.test('Timers: with timers = "client", act as the client that started them', async (t) => {
  const lua = `${withOptions('login = "message", timers = "client"')} later("top_level")`;
  const { open, fire, warnings } = await start(t, lua);
  const { call } = await open();
  await call('later("news.a"), access.as_server(later, "as_server"), coroutine.wrap(later)("news.b")');
  await call('mix.timer.every(3600, function() later("news.c") access.as_server(later, "nested") end)');
  t.strictSame(fire(), ['top_level', 'as_server']);
  t.strictSame(fire(), ['nested']);
  t.strictSame(warnings(), []);
});

t.test("Timers: keep a client's permissions after it has left", async (t) => {
  const { host, script, open, fire } = await start(
    t,
    `${withOptions('timers = "client"')}
    function on_close()
      local _ <close> = setmetatable({}, { __close = function() later("secret") later("news.left") end })
      error("failed")
    end`,
  );
  const { call, connection } = await open('ann');
  await call(`mix.timer.every(3600, function()
    local own = mix.connection()
    mix.mesh.publish_nowait("news." .. (own and own:user() or "gone"), "x", "text", { as_client = true })
  end)`);
  t.strictSame(fire(), ['news.ann']);
  script.closed(connection, null);
  t.strictSame(fire().sort(), ['news.gone', 'news.left']);
  t.equal(host.errors.length, 1, 'only on_close has failed');
});

t.test('Timers: a client can open a map of deadlines, but cannot declare a job', async (t) => {
  const { host, open, fire } = await start(t, withOptions('timers = "client"'));
  const { call } = await open('ann');
  t.match(await call(DECLARE_JOB), /^error: .*may not declare a recurring deadline/);
  fire();
  t.match(host.errors, [/deadlines cannot run: .*not a map/], 'the poll acts as the server');
});

t.test('Timers: otherwise act as the server, with one warning per line unless that is explicit', async (t) => {
  for (const options of ['', 'timers = "server"']) {
    const { host, open, fire } = await start(t, `${withOptions(options)} mix.timer.after(3600, os.time)`);
    const { call } = await open('ann');
    await call('later("a"), later("b"), access.as_server(mix.timer.after, 3600, os.time)');
    t.strictSame(fire(), ['a', 'b']);
    t.equal(await call(DECLARE_JOB), '');
    const expected = [
      { message: /Pass timers = "client"/, fields: { scriptLine: /^entry.lua:\d+$/ } },
      { message: /recurring deadline/ },
    ];
    t.match(
      host.lines.filter(({ level }) => level === 'warn'),
      options === '' ? expected : [],
    );
  }
});

t.test('Timers: give an anonymous client nothing if the script checks tokens only in on_sse', async (t) => {
  const { host, open, fire } = await start(
    t,
    `local access = require "access" ${HELPERS}
    function on_sse(id, request) later("joined") return access.sse(id, request) end
    mix.timer.after(3600, function() for id = 1, 2 do mix.connection(tostring(id)):subscribe("shared") end end)`,
    { token_hmac_secret: TOKEN_SECRET, subscribe: 'news.*' },
  );
  const anonymous = await open();
  await open('ann', { channels: ['news.a'] });
  await anonymous.call('later("news.a"), mix.timer.after(3600, function() conn:subscribe("user:ann") end)');
  t.strictSame(fire(), ['joined']);
  t.strictSame(host.subscriptions, ['2 + shared']);
});

t.test('Timers: can subscribe an SSE client that on_sse has accepted without a token', async (t) => {
  const { host, open, fire } = await start(
    t,
    `local access = require "access" ${HELPERS}
    function on_sse(id, request)
      mix.timer.after(3600, function() mix.connection(id):subscribe("ticker") end)
      return request.channels[1] == "public" or access.sse(id, request)
    end`,
    { token_hmac_secret: TOKEN_SECRET },
  );
  await open(undefined, { channels: ['public'] });
  const anonymous = await open();
  await anonymous.call('mix.timer.after(3600, function() mix.connection("1"):subscribe("user:ann") end)');
  fire();
  t.strictSame(host.subscriptions, ['1 + ticker']);
});

t.test('Timers: an invalid or conflicting option is refused', async (t) => {
  await t.rejects(load(t, withOptions('timers = "user"')), { message: /timers must be "client" or "server"/ });
  await t.rejects(load(t, `${withOptions('timers = "server"')} access.enforce { timers = "client" }`), {
    message: /already set timers to "server"/,
  });
});
