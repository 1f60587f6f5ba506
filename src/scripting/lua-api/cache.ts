/** The host functions behind the `cache` module, which ../lua/cache.lua defines. */
import { ScriptError, type Stack } from '../vm/stack.js';
import { type CacheCallback, CacheLoads } from './cache-loads.js';
import type { ModuleFactory } from './module.js';
import { Options } from './tables.js';

const DEFAULT_WAIT_SECONDS = 30;

export function cache(running: () => CacheCallback | null): ModuleFactory {
  return ({ stack, wait }) => {
    const loads = new CacheLoads();
    const callback = (): CacheCallback => {
      const current = running();
      if (current === null) throw new ScriptError('cache: a value cannot be loaded after the callback has failed');
      return current;
    };
    const pushFlag = (L: number, value: boolean): number => {
      stack.pushBoolean(L, Number(value));
      return 1;
    };
    return {
      lua: 'cache',
      internal: {
        read_options: (L) => pushOptions(stack, L),
        begin(L) {
          stack.pushCount(L, loads.begin(callback()));
          return 1;
        },
        is_running: (L) => pushFlag(L, loads.isRunning(stack.checkNumber(L, 1))),
        would_deadlock: (L) => pushFlag(L, loads.wouldDeadlock(stack.checkNumber(L, 1), callback())),
        /** wait(id, timeout_ms) returns the error message that applies if the load has left no result. */
        wait(L) {
          const [id, timeoutMs, caller] = [stack.checkNumber(L, 1), stack.checkNumber(L, 2), callback()];
          return wait(L, (resume) =>
            loads.wait(id, caller, timeoutMs, (problem) => resume((L) => stack.pushTextOrNil(L, problem))),
          );
        },
        finish(L) {
          loads.finish(stack.checkNumber(L, 1));
          return 0;
        },
      },
      close: () => loads.close(),
    };
  };
}

/** Validates the options of a new cache, and pushes `max_keys`, and `ttl_seconds` and `wait_seconds` in milliseconds. */
function pushOptions(stack: Stack, L: number): number {
  const options = new Options(stack, L, 1, 'cache').only('max_keys', 'ttl_seconds', 'wait_seconds');
  const maxKeys = options.number('max_keys');
  if (maxKeys === undefined || !Number.isSafeInteger(maxKeys) || maxKeys < 1)
    throw new ScriptError(`cache: max_keys must be a positive integer, not ${maxKeys ?? 'nil'}`);
  const msOf = (name: string, fallback?: number): number => {
    const seconds = options.number(name) ?? fallback;
    if (seconds !== undefined && seconds > 0) return Math.max(1, Math.round(seconds * 1000));
    throw new ScriptError(`cache: ${name} must be a positive number, not ${seconds ?? 'nil'}`);
  };
  for (const value of [maxKeys, msOf('ttl_seconds'), msOf('wait_seconds', DEFAULT_WAIT_SECONDS)])
    stack.pushNumber(L, value);
  return 3;
}
