import t, { type Test } from 'tap';
import { until } from '../../support/until.js';
import { loadScript } from '../harness.js';

/** Loads a script whose asynchronous calls wait for `host.release`. `advance` also runs the periodic check. */
async function load(t: Test, source: string) {
  const harness = await loadScript(t, source);
  const { waiting } = harness.script.diagnostics;
  harness.host.immediate = false;
  const clock = { now: Math.ceil(performance.now()) };
  t.capture(performance, 'now', () => clock.now);
  return {
    ...harness,
    clock,
    oldest: () => waiting.oldest(),
    logged: () => harness.host.lines.filter(({ fields }) => fields.event === 'script_outlived'),
    advance(seconds: number): void {
      waiting.check();
      clock.now += seconds * 1000;
      waiting.check();
    },
  };
}

const LOOP = `function on_message(msg)
  for i = 1, tonumber(msg.data) do
    mix.mesh.publish("a", "b")
  end
end`;

t.test('Waiting callbacks: the age is measured from the start of the callback, not from its latest wait', async (t) => {
  const { run, host, script, advance, oldest } = await load(t, LOOP);
  run('4');
  t.strictSame(oldest(), []);
  for (let i = 0; i < 3; i++) {
    advance(2);
    host.release();
  }
  const { version } = script.about();
  t.strictSame(oldest(), [{ callback: 'on_message', line: 'entry.lua:3', version, ageSeconds: 6, count: 1 }]);
  host.release();
  t.strictSame(oldest(), []);
  run('1');
  advance(1);
  t.match(oldest(), [{ ageSeconds: 1 }], 'the next callback on the same thread has its own age');
});

t.test(
  'Waiting callbacks: the list groups callbacks by line, oldest first, even if they wait in a wrapper or coroutine',
  async (t) => {
    const { run, advance, oldest } = await load(
      t,
      `local function inner()
      mix.mesh.publish("a", "b")
    end
    function on_message(msg)
      if msg.data == "context" then mix.websocket():wait_context_value("key") end
      if msg.data == "wrapped" then coroutine.wrap(mix.mesh.publish)("a", "b") end
      if msg.data == "tail call" then return mix.websocket():wait_context_value("key") end
      coroutine.wrap(inner)()
    end`,
    );
    for (const text of ['inner', 'context', 'wrapped', 'context', 'tail call']) {
      run(text);
      advance(1);
    }
    t.strictSame(
      oldest().map(({ line, ageSeconds, count }) => [line, ageSeconds, count]),
      [
        ['entry.lua:2', 5, 1],
        ['entry.lua:5', 4, 2],
        ['entry.lua:6', 3, 1],
        [null, 1, 1],
      ],
    );
  },
);

t.test(
  'Waiting callbacks: a callback that still waits a minute after a reload is logged once and keeps running',
  async (t) => {
    const { run, write, host, script, advance, oldest, logged } = await load(t, LOOP);
    const { version } = script.about();
    run('100');
    run('100');
    advance(100);
    write('entry.lua', `\n${LOOP}`);
    script.reload();
    run('100');
    advance(59);
    t.strictSame(logged(), []);
    host.release();
    advance(1);
    advance(100);
    const fields = { callback: 'on_message', line: 'entry.lua:3', version, ageSeconds: 160, count: 2 };
    t.match(logged(), [{ level: 'warn', message: `version ${version} is still waiting at entry.lua:3`, fields }]);
    t.match(oldest(), [
      { version, count: 2 },
      { version: script.about().version, line: 'entry.lua:4' },
    ]);
  },
);

t.test('Waiting callbacks: the periodic check runs automatically', async (t) => {
  const { run, script, clock, oldest, logged } = await load(t, LOOP);
  run('1');
  script.reload();
  oldest();
  clock.now += 60_000;
  await until(() => logged().length > 0);
  t.match(logged(), [{ fields: { line: 'entry.lua:3' } }]);
});

t.test('Waiting callbacks: threads that leave the pool are no longer tracked', async (t) => {
  const { run, host, script } = await load(t, LOOP);
  for (let i = 0; i < 300; i++) run('1');
  host.release();
  t.equal(script.deps.scheduler.threads.size, 256);
});
