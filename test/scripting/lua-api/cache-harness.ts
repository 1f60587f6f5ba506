/** Loads a script with a cache, and with a clock that only the test moves. */
import type { Test } from 'tap';
import type { ScriptOptions } from '../../../src/scripting/script-options.js';
import { until } from '../../support/until.js';
import { FakeHost } from '../fake-host.js';
import { loadScript } from '../harness.js';

/** Each message is a Lua expression, whose results are sent back. `pause` suspends until `host.release()`. */
const ENTRY = `
new = require "cache"
c = new { max_keys = 3, ttl_seconds = 10 }
loads = 0
function pause() mix.mesh.publish("pause", "") end
function slowly(...)
  local results = table.pack(...)
  return function() loads = loads + 1 pause() return table.unpack(results, 1, results.n) end
end
function on_message(msg)
  local results = table.pack(assert(load("return " .. msg.data, "=code"))())
  for i = 1, results.n do results[i] = tostring(results[i]) end
  mix.websocket():send(table.concat(results, "|"))
end`;

export async function start(t: Test, options: Partial<ScriptOptions> = {}) {
  const host = Object.assign(new FakeHost(), { immediate: false, fakes: { manualClockStart: 1_000_000 } });
  const harness = await loadScript(t, ENTRY, options, host);
  /** Evaluates an expression for a new client. */
  function ask(expression: string) {
    const connection = harness.connect();
    harness.sendText(connection, expression);
    const answer = () => until(() => connection.sent.length > 0).then(() => connection.texts[0]);
    return { connection, answer };
  }
  const exec = (code: string): string => harness.run(`(function() ${code} end)()`);
  return { ...harness, ask, exec };
}
