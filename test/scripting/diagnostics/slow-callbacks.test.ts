import t, { type Test } from 'tap';
import { loadScript } from '../harness.js';

/** Replaces a method until the test ends. `t.capture` would record a stack trace for each of thousands of calls. */
function replace(t: Test, target: object, name: string, method: () => unknown): void {
  const original = target[name];
  target[name] = method;
  t.teardown(() => {
    target[name] = original;
  });
}

/** Loads a script on a clock that advances by 1 ms per reading, which is about once per 1,000 Lua instructions. */
async function load(t: Test, files: Parameters<typeof loadScript>[1]) {
  const harness = await loadScript(t, files);
  const clock = { now: Math.ceil(performance.now()), cpuReadings: 0 };
  replace(t, performance, 'now', () => ++clock.now);
  replace(t, process, 'threadCpuUsage' in process ? 'threadCpuUsage' : 'cpuUsage', () => {
    clock.cpuReadings++;
    return { user: clock.now * 1000, system: 0 };
  });
  const slowest = () => harness.script.diagnostics.slow.slowest();
  return {
    ...harness,
    clock,
    slowest,
    lines: () => slowest().map(({ line }) => line),
    logged: () => harness.host.lines.filter(({ fields }) => fields.event === 'script_slow'),
  };
}

/** Runs for about as many milliseconds as the message says. */
const SPIN = `function on_message(msg)
  for i = 1, msg.data * 1000 do end
end`;

t.test(
  'Slow callbacks: a callback that uses 10% of the CPU limit is recorded, and is logged once per minute',
  async (t) => {
    const { run, script, slowest, logged, clock } = await load(t, SPIN);
    run('80');
    run('80');
    t.strictSame(slowest(), []);
    run('300');
    run('150');
    const location = { callback: 'on_message', line: 'entry.lua:2', version: script.about().version };
    t.match(slowest(), [{ ...location, occurrences: 2 }]);
    t.strictSame(
      [slowest()[0].maxMs, slowest()[0].totalMs].map((ms) => Math.round(ms / 50) * 50),
      [300, 450],
    );
    t.match(logged(), [{ level: 'warn', message: /on_message .* \d+ ms, mostly at entry\.lua:2$/, fields: location }]);
    clock.now += 60_000;
    run('150');
    t.match(logged(), [{ fields: { occurrences: 1 } }, { fields: { occurrences: 3 } }]);
  },
);

t.test('Slow callbacks: a short callback after a slow one does not read the CPU time', async (t) => {
  const { run, clock } = await load(t, SPIN);
  run('150');
  clock.cpuReadings = 0;
  run('0');
  t.equal(clock.cpuReadings, 0);
});

t.test('Slow callbacks: each run is attributed to the line that took the most time in that run', async (t) => {
  const { run, lines } = await load(
    t,
    `function on_message(msg)
      for i = 1, 150000 do end
      for i = 1, msg.data * 1000 do end
      for i = 1, 50000 do end
    end`,
  );
  run('600');
  t.strictSame(lines(), ['entry.lua:3']);
  run('0');
  t.strictSame(lines(), ['entry.lua:3', 'entry.lua:2']);
});

const CASES: Record<string, string> = {
  'a runtime wrapper': 'table.move({}, 1, 40000, 2)',
  'pattern matching': 'string.find(("a"):rep(1500), ".-b")',
  'code compiled by load': 'load("for i = 1, 200000 do end")()',
  'a coroutine': 'coroutine.wrap(table.move)({}, 1, 40000, 2)',
  'calls that allocate large blocks': 'local large = ("a"):rep(70000) for i = 1, 150 do local text = large .. i end',
  'a bundled module': 'for i = 1, 15000 do jsonrpc.encode_table(i) end',
  'a callback that exceeds the CPU limit': 'while true do end',
};
for (const [name, code] of Object.entries(CASES)) {
  t.test(`Slow callbacks: time spent in ${name} is attributed to the line in the user's script`, async (t) => {
    const { run, lines } = await load(
      t,
      `local jsonrpc = require("protocols.jsonrpc")
      function on_message()
        ${code}
        local finished = true
      end`,
    );
    run('');
    t.strictSame(lines(), ['entry.lua:3']);
  });
}

t.test(
  "Slow callbacks: time is attributed to a user's module that has the same name as a bundled module",
  async (t) => {
    const { run, lines } = await load(t, {
      'entry.lua': 'local pretty = require("prettyprint") function on_message() pretty() end',
      'prettyprint.lua': 'return function()\n for i = 1, 200000 do end\n end',
    });
    run('');
    t.strictSame(lines(), ['prettyprint.lua:2']);
  },
);

t.test(
  'Slow callbacks: a nested hook that has no source line is attributed to the line that triggered it',
  async (t) => {
    const { run, connect, host, script, lines } = await load(
      t,
      `protocol_encode = load("for i = 1, 200000 do end")
    function on_message() mix.mesh.publish("a", "b") end`,
    );
    const recipient = connect();
    const publish = host.publish.bind(host);
    host.publish = (...args) => {
      script.encode(recipient, Buffer.from('b'));
      return publish(...args);
    };
    run('');
    t.strictSame(lines(), ['entry.lua:2']);
  },
);

t.test('Slow callbacks: queued callbacks that run back to back are measured separately', async (t) => {
  const { connect, sendText, host, slowest } = await load(
    t,
    `function on_message(msg)
      if msg.data == "first" then mix.mesh.publish("a", "b") end
      for i = 1, 200000 do end
    end`,
  );
  const connection = connect();
  host.immediate = false;
  sendText(connection, 'first');
  sendText(connection, 'second');
  host.release();
  t.match(slowest(), [{ line: 'entry.lua:3', occurrences: 2 }]);
});

t.test(
  'Slow callbacks: at most 10 lines are listed and logged, and the running script version is listed first',
  async (t) => {
    const branches = Array.from({ length: 12 }, (_, i) => `if msg.data == "${i}" then for i = 1, 200000 do end end`);
    const { run, write, script, slowest, logged } = await load(
      t,
      `function on_message(msg)\n${branches.join('\n')} end`,
    );
    for (const i of branches.keys()) run(String(i));
    t.equal(logged().length, 10);
    write('entry.lua', `for i = 1, 500000 do end ${SPIN}`);
    script.reload();
    run('120');
    t.equal(slowest().length, 10);
    t.match(slowest()[0], { line: 'entry.lua:2', version: script.about().version });
    t.strictSame([...new Set(slowest().map(({ callback }) => callback))], ['on_message']);
  },
);
