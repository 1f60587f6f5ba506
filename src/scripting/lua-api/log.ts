/** Logging from scripts: `mix.log`, its levels, `print` and `io`. */
import type { Log } from '../../core/ports.js';
import { LUA_TYPE, ScriptError, type Stack } from '../vm/stack.js';
import type { HostFunction, ModuleFactory } from './module.js';

const LEVELS: readonly (keyof Log)[] = ['debug', 'info', 'warn', 'error'];
/** Longer log lines are truncated before they are copied out of the VM. */
const MAX_LINE_BYTES = 8192;

/**
 * Replaces the value at `at` with the result of its __tostring metamethod, if it has one. A failure is not raised,
 * because earlier releases ignored the arguments after the message, so they could not fail a callback.
 */
function applyToString(stack: Stack, L: number, at: number): void {
  const { lua } = stack;
  if (lua.luaL_getmetafield(L, at, stack.cString('__tostring')) === LUA_TYPE.nil) return;
  stack.pushValue(L, at);
  const type = lua.lua_pcallk(L, 1, 1, 0, 0, 0) === 0 ? stack.type(L, -1) : LUA_TYPE.nil;
  if (type !== LUA_TYPE.string && type !== LUA_TYPE.number) {
    stack.setTop(L, -2);
    stack.pushText(L, '<__tostring failed>');
  }
  lua.lua_copy(L, -1, at);
  stack.setTop(L, -2);
}

/** Converts the arguments from index `first` on to one log line, without separators. */
function toLogLine(stack: Stack, L: number, first: number): string {
  const last = stack.getTop(L);
  let text = '';
  let remaining = MAX_LINE_BYTES;
  for (let at = first; at <= last && remaining >= 0; at++) {
    if (at > first) applyToString(stack, L, at);
    const pointer = stack.lua.luaL_tolstring(L, at, 0);
    const length = stack.rawLength(L, -1);
    text += stack.decode(pointer, Math.min(length, remaining));
    stack.setTop(L, -2);
    remaining -= length;
  }
  return remaining < 0 ? `${text}…` : text;
}

export const log: ModuleFactory = ({ stack, log, where }) => ({
  functions: {
    'mix.log'(L) {
      const level = LEVELS[stack.checkNumber(L, 1)];
      if (level === undefined)
        throw new ScriptError("bad argument #1 to 'log' (mix.DEBUG, INFO, WARN or ERROR expected)");
      log[level](toLogLine(stack, L, 2), { script: where(L) });
      stack.pushBoolean(L, 1);
      return 1;
    },
  },
  constants: Object.fromEntries(
    LEVELS.map((name, level) => [`mix.${name.toUpperCase()}`, (L: number) => stack.pushCount(L, level)]),
  ),
});

/** `print` writes its arguments as one log line. lua/print.lua does the formatting. */
export const print: ModuleFactory = ({ stack, log, where }) => ({
  lua: 'print',
  internal: {
    write(L) {
      log.info(toLogLine(stack, L, 1), { script: where(L) });
      return 0;
    },
  },
});

/** Each call of `io.write`, or write to a stream of lua/io.lua, becomes one log line. */
export const io: ModuleFactory = ({ stack, log, where }) => {
  const writer =
    (level: keyof Log): HostFunction =>
    (L) => {
      let text = '';
      for (let at = 1; at <= stack.getTop(L); at++) {
        const part = stack.checkBytes(L, at);
        if (text.length <= MAX_LINE_BYTES) text += part.toString('utf8', 0, MAX_LINE_BYTES + 1);
      }
      const line = text.length > MAX_LINE_BYTES ? `${text.slice(0, MAX_LINE_BYTES)}…` : text.replace(/\n$/, '');
      if (line !== '') log[level](line, { script: where(L) });
      stack.pushBoolean(L, 1);
      return 1;
    };
  return { lua: 'io', functions: { 'io.write': writer('info') }, internal: { write_error: writer('warn') } };
};
