/**
 * The interface for Lua API modules. Each module exports a `ModuleFactory`, which index.ts lists. A synchronous
 * function reads its arguments from `stack` and pushes its results:
 *
 *   'mix.md5'(L) {
 *     stack.pushBytes(L, toHex(digest('md5', stack.checkBytes(L, 1))));
 *     return 1;
 *   }
 *
 * An asynchronous function must read all its arguments before it calls `wait`:
 *
 *   'mix.http.request'(L) {
 *     const request = readRequest(stack, L);
 *     return wait(L, (resume) => {
 *       client.request(request).then((response) => resume((L) => pushResponse(stack, L, response)));
 *     });
 *   }
 */
import type { Log, Meter } from '../../core/ports.js';
import type { ScriptConnection } from '../host.js';
import type { Stack } from '../vm/stack.js';

/**
 * A function that Lua calls with its arguments at indexes 1 to getTop(L). It pushes its results and returns their
 * number. Throw ScriptError to raise a Lua error at the script's line, or use `stack.pushFailure` to return `nil, err`.
 * The stack has 20 free slots; call checkStack for more.
 */
export type HostFunction = (L: number) => number;

/** Pushes the results of an asynchronous call onto the calling coroutine `L` and returns their number. */
export type PushResults = (L: number) => number;

/** Completes an asynchronous call. Call it once, synchronously or later. It does nothing after the script is closed. */
export type Resume = (push: PushResults) => void;

export interface LuaModule {
  /** Functions by the dotted name that scripts use, such as 'mix.md5' or 'print'. */
  readonly functions?: Readonly<Record<string, HostFunction>>;
  /**
   * A file in ../lua that runs once in the global table of each script version. Files run in module order, after all
   * functions are defined and while the full `debug` library is still available. The file receives the `internal`
   * functions as `...`.
   */
  readonly lua?: string;
  /** Functions that only the module's own Lua file can call. */
  readonly internal?: Readonly<Record<string, HostFunction>>;
  /** Constants by dotted name, such as mix.DEBUG. Each entry pushes its value. */
  readonly constants?: Readonly<Record<string, (L: number) => void>>;
  /** Releases resources such as connections when the script is closed. */
  close?(): void;
}

/** The services that the VM provides to a module. */
export interface ModuleHost {
  readonly stack: Stack;
  readonly log: Log;
  readonly meter: Meter;
  /** Returns the script location that called the host function, such as "entry.lua:12". */
  where(L: number): string;
  /**
   * Suspends the running callback until `resume` supplies the host function's results. Use it as `return wait(L,
   * start)`. If `start` resumes synchronously, the callback is not suspended. Raises an error if suspending is
   * impossible: at a script's top level, or inside a table.sort or string.gsub function. `start` must not throw or use
   * `L`.
   */
  wait(L: number, start: (resume: Resume) => void): number;
  /** Returns the Unix time in milliseconds, as the script sees it. */
  now(): number;
  /** Returns the running callback's connection. */
  connection(): ScriptConnection | null;
}

export type ModuleFactory = (vm: ModuleHost) => LuaModule;

/** A failure that a Lua API function returns to the script as `nil, error`. */

export class LuaApiError {
  constructor(readonly error: string) {}
}
