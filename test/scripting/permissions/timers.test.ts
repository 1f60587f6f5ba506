/** Tests whose permissions a timer has. */
import t, { type Test } from 'tap';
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

t.test('Timers: by default, act as the client that started them', async (t) => {
  const lua = `${withOptions('login = "message"')} later("top_level")`;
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
  const { host, open, fire } = await start(t, withOptions(''));
  const { call } = await open('ann');
  t.match(await call(DECLARE_JOB), /^error: .*may not declare a recurring deadline/);
  fire();
  t.match(host.errors, [/deadlines cannot run: .*not a map/], 'the poll acts as the server');
});

t.test('Timers: with timers = "server", act as the server', async (t) => {
  const { open, fire } = await start(t, withOptions('timers = "server"'));
  const { call } = await open('ann');
  await call('later("a"), later("user:bob")');
  t.strictSame(fire(), ['a', 'user:bob']);
  t.equal(await call(DECLARE_JOB), '');
});

t.test('Timers: an invalid or conflicting option is refused', async (t) => {
  await t.rejects(load(t, withOptions('timers = "user"')), { message: /timers must be "client" or "server"/ });
  await t.rejects(load(t, `${withOptions('timers = "server"')} access.enforce { timers = "client" }`), {
    message: /already set timers to "server"/,
  });
});
