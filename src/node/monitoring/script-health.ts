/** Reports refused scripts, scripts that fill their memory, and overdue deadlines, as metrics and as warnings of the node. */
import type { Config } from '../../config/schema.js';
import { scriptSlots } from '../../config/script-slots.js';
import type { Metrics } from '../../observability/prometheus.js';
import { callbacksOf } from '../../scripting/callbacks/callback-names.js';
import type { ScheduleStatus } from '../../scripting/deadlines/schedule.js';
import type { Script } from '../../scripting/script.js';
import type { ScriptInfo } from '../../scripting/script-options.js';

/** Returns the highest value of each label, because several listeners can run the same script. */
function highest(readings: readonly (readonly [label: string, value: number])[]): Map<string, number> {
  return new Map(readings.toSorted(([, a], [, b]) => a - b));
}

export function registerScriptGauges(metrics: Pick<Metrics, 'gauge'>, scripts: readonly Script[]): void {
  const byScript = (read: (status: ReturnType<Script['about']>) => number) => () =>
    highest(scripts.map((script) => script.about()).map((status) => [status.entry, read(status)]));
  const byMap = (read: (status: ScheduleStatus) => number) => () =>
    highest(scripts.flatMap((script) => script.deadlines()).map((status) => [status.map, read(status)]));
  metrics.gauge(
    'lua_script_refused',
    byScript(({ refused }) => Number(refused !== null)),
  );
  metrics.gauge(
    'lua_script_version',
    byScript(({ version }) => Number.parseInt(version, 16)),
  );
  metrics.gauge(
    'lua_memory_retained_ratio',
    byScript(({ retainedRatio }) => retainedRatio),
  );
  metrics.gauge(
    'lua_deadlines',
    byMap(({ total }) => total),
  );
  metrics.gauge(
    'lua_deadlines_overdue',
    byMap(({ overdue }) => overdue),
  );
  metrics.gauge(
    'lua_deadline_overdue_seconds',
    byMap(({ oldest }) => oldest?.overdueSeconds ?? 0),
  );
}

/** Exports the counters of every callback as 0 before its first run, because Prometheus needs that value to see an increase. */
export function initializeScriptCounters(metrics: Pick<Metrics, 'count'>, config: Pick<Config, 'servers'>): void {
  const callbacks = scriptSlots(config).flatMap(({ server }) => [...callbacksOf(server.protocol), 'timer']);
  for (const callback of callbacks) {
    metrics.count('lua_callbacks_total', 0, callback);
    metrics.count('lua_errors_total', 0, callback);
  }
}

function refusalWarning({ entry, refused, isRefusedForMemory }: ScriptInfo): string | null {
  if (refused === null) return null;
  const problem = refused.split('\n')[0];
  return isRefusedForMemory
    ? `${entry} was not reloaded because its Lua VM ran out of memory, so its previous version is running; restart the node if "lumesh config check" passes: ${problem}`
    : `${entry} does not load, so its previous version is running and the node cannot be restarted: ${problem}`;
}

/** Returns a warning for each script that was not reloaded or that retains over half of its memory limit. */
export function scriptWarnings(scripts: readonly Script[]): string[] {
  const warnings = scripts
    .map((script) => script.about())
    .flatMap((status) => [refusalWarning(status), status.memoryWarning])
    .filter((warning) => warning !== null);
  return [...new Set(warnings)];
}
