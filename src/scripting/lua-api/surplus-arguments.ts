/**
 * Warns about an argument after the last one that a function reads, such as `id` in `mix.timer.after(1, fn, id)`. It is
 * not an error, because Lua discards surplus arguments and scripts of earlier releases may pass them.
 */
import { LUA_TYPE } from '../vm/stack.js';
import type { HostFunction, ModuleHost } from './module.js';

type Functions = Readonly<Record<string, HostFunction>>;

/** Maximum number of script locations that are reported for one function. */
const MAX_LOCATIONS = 20;

/** The checked functions, by their number of parameters. The `self` of a method is not counted. */
const BY_COUNT: readonly string[] = [
  'mix.uuid mix.now_ms mix.server.is_local',
  `mix.json_encode mix.json_decode mix.base64_encode mix.base64_decode mix.parse_str mix.parse_url mix.url_parse
   mix.bytes_tostring mix.md5 mix.md5_bin mix.sha1 mix.sha1_bin mix.sha256 mix.server.option mix.timer.cancel
   conn:set_user conn:set_presence`,
  `mix.json_member mix.php_unpack mix.str_split mix.hmac_sha256 mix.queue.push mix.mesh.history mix.mesh.presence
   mix.map.get mix.map.clear mix.timer.after mix.timer.every conn:send conn:close`,
  'mix.mesh.send mix.map.remove mix.jwt_verify conn:ack conn:close_after',
  'mix.mesh.publish mix.mesh.publish_nowait',
  'mix.map.set',
];
export const PARAMETER_COUNTS: ReadonlyMap<string, number> = new Map(
  BY_COUNT.flatMap((names, count) => names.split(/\s+/).map((name) => [name, count] as const)),
);

/** Adds the check to the listed functions. `prefix` is `conn:` for the methods of a connection. */
export function warnOfSurplusArguments(host: ModuleHost, functions: Functions, prefix = ''): Functions {
  return Object.fromEntries(Object.entries(functions).map(([key, fn]) => [key, wrap(host, prefix + key, fn)]));
}

function wrap({ stack, log, where }: ModuleHost, name: string, fn: HostFunction): HostFunction {
  const count = PARAMETER_COUNTS.get(name);
  if (count === undefined) return fn;
  const at = name.includes(':') ? count + 2 : count + 1;
  const startsTimer = name === 'mix.timer.after' || name === 'mix.timer.every';
  const advice = startsTimer
    ? 'to pass a value to the timer, use a closure'
    : 'remove it, or put parentheses around a call that returns several values';
  const reported = new Set<string>();

  function warn(L: number, type: number): void {
    // A surplus number is usually the second result of string.gsub, as in `mix.md5(s:gsub(" ", ""))`.
    if ((type === LUA_TYPE.number && !startsTimer) || reported.size >= MAX_LOCATIONS) return;
    const script = where(L);
    if (reported.has(script)) return;
    reported.add(script);
    log.warn(`${name}: argument #${count! + 1} (a ${stack.typeName(type)}) is ignored; ${advice}`, { script });
  }

  return (L) => {
    const type = stack.type(L, at);
    if (type > LUA_TYPE.nil) warn(L, type);
    return fn(L);
  };
}
