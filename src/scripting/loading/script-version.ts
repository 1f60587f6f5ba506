/** One loaded version of a script: its own global table, and references to its callback entry points. */

import type { Scheduler } from '../callbacks/scheduler.js';
import type { HostFunction } from '../lua-api/module.js';
import { UNKNOWN_ESCAPE, withoutUnknownEscapes } from '../vm/dialect.js';
import { largestTables, type TableSize } from '../vm/largest-tables.js';
import { LUA_TYPE } from '../vm/stack.js';
import type { Vm } from '../vm/vm.js';
import type { Environments } from './environment.js';
import type { ScriptFiles, SourceFile } from './script-files.js';

/** The entry points that lua/dispatch.lua returns, in order, with their names in logs and metrics. */
export const CALLBACK_NAMES = {
  message: 'on_message',
  handshake: 'on_handshake',
  events: 'on_sse',
  connected: 'on_connect',
  closed: 'on_close',
  gap: 'on_gap',
  frame: 'on_message',
  encode: 'protocol_encode',
  publication: 'on_publish',
  hook: 'a callback',
  presence: 'on_presence',
  occupancy: 'on_occupancy',
  consumerEvent: 'on_consumer_event',
} as const;
export type EntryName = keyof typeof CALLBACK_NAMES;
const ENTRIES = Object.keys(CALLBACK_NAMES) as EntryName[];

export interface ScriptVersion {
  readonly generation: number;
  readonly entries: Readonly<Record<EntryName, bigint>>;
  /** Returns true if the script currently has a global function with this name. */
  defines(name: string): boolean;
  /** Returns the global functions whose names look like callbacks. */
  callbacks(): string[];
  /** Returns true if a dotted name such as `mix.mesh.publish` is defined. */
  finds(name: string): boolean;
  /** Returns the tables in the script's variables, largest first. */
  largestTables(): TableSize[];
  /** Releases the version's references. Suspended callbacks keep alive whatever they still use. */
  release(): void;
}

export interface VersionDeps {
  readonly vm: Vm;
  readonly scheduler: Scheduler<unknown>;
  readonly environments: Environments;
  /** Host functions for lua/dispatch.lua and lua/require.lua. */
  readonly dispatchFunctions: Readonly<Record<string, HostFunction>>;
  readonly requireHost: { readonly find: HostFunction; readonly load: HostFunction; readonly done: HostFunction };
}

/**
 * Compiles and runs the entry file in a new environment. On failure, returns an error message with the file and line.
 */
export function loadVersion(deps: VersionDeps, generation: number, files: ScriptFiles): ScriptVersion | string {
  const { vm } = deps;
  const { L, stack } = vm;
  const top = stack.getTop(L);
  try {
    deps.environments.push(generation);
    const env = stack.getTop(L);
    const entries = pushEntries(deps, env);
    setRequire(deps, env);
    const problem = runEntry(deps, env, files, generation);
    if (problem !== null) {
      for (const ref of Object.values(entries)) stack.unref(L, Number(ref));
      return problem;
    }
    stack.pushValue(L, env);
    return versionOf(vm, generation, entries, stack.ref(L));
  } finally {
    stack.setTop(L, top);
  }
}

/** `env` is the registry reference of the script's global table. */
function versionOf(vm: Vm, generation: number, entries: ScriptVersion['entries'], env: number): ScriptVersion {
  const { L, stack } = vm;
  return {
    generation,
    entries,
    defines(name) {
      stack.pushRef(L, env);
      const type = stack.getField(L, -1, name);
      stack.setTop(L, -3);
      return type === LUA_TYPE.function;
    },
    callbacks() {
      const names: string[] = [];
      const before = stack.getTop(L);
      stack.pushRef(L, env);
      stack.pushNil(L);
      while (stack.next(L, before + 1) !== 0) {
        const isNamed =
          stack.type(L, before + 2) === LUA_TYPE.string && stack.type(L, before + 3) === LUA_TYPE.function;
        const name = isNamed ? stack.checkText(L, before + 2) : '';
        if (/^(on|protocol)/i.test(name)) names.push(name);
        stack.setTop(L, before + 2);
      }
      stack.setTop(L, before);
      return names.sort();
    },
    finds(name) {
      const before = stack.getTop(L);
      stack.pushRef(L, env);
      const found = name
        .split('.')
        .every((part) => stack.type(L, -1) === LUA_TYPE.table && stack.getField(L, -1, part) > LUA_TYPE.nil);
      stack.setTop(L, before);
      return found;
    },
    largestTables: () => largestTables(vm, env),
    release() {
      stack.unref(L, env);
      for (const ref of Object.values(entries)) stack.unref(L, Number(ref));
    },
  };
}

function pushEntries(
  { vm, environments, dispatchFunctions: dispatching }: VersionDeps,
  env: number,
): Record<EntryName, bigint> {
  const { L, stack } = vm;
  environments.compileIn(env, 'dispatch');
  vm.pushFunctions(L, dispatching);
  vm.call(L, 1, ENTRIES.length);
  const refs = {} as Record<EntryName, bigint>;
  for (const name of [...ENTRIES].reverse()) refs[name] = BigInt(stack.ref(L));
  return refs;
}

/** Runs the entry file on a scheduler thread, so that the limits apply and errors have a traceback. */
function runEntry({ vm, scheduler }: VersionDeps, env: number, files: ScriptFiles, generation: number): string | null {
  const { L, stack } = vm;
  const entry = files.entry();
  if (typeof entry === 'string') return entry;
  const problem = compileIn(vm, env, entry);
  if (problem !== null) return problem;
  let failed: string | null = null;
  const thread = scheduler.take(null, 'top level', (_thread, outcome) => {
    failed = outcome.error;
  });
  if (thread === null) return 'not enough memory';
  stack.lua.lua_xmove(L, thread.L, 1);
  thread.generation = generation;
  thread.mayWait = false;
  scheduler.start(thread, 0);
  return failed;
}

/**
 * Compiles a script file with the table at index `env` as its globals, and pushes the function onto the main thread.
 */
function compileIn(vm: Vm, env: number, file: SourceFile): string | null {
  const name = `@${file.name}`;
  let problem = vm.compile(vm.L, file.text, name);
  if (vm.dialect === 'connmix' && problem !== null && UNKNOWN_ESCAPE.test(problem))
    problem = vm.compile(vm.L, withoutUnknownEscapes(file.text), name);
  if (problem !== null) return problem;
  vm.stack.pushValue(vm.L, env);
  vm.stack.lua.lua_setupvalue(vm.L, -2, 1);
  return null;
}

function setRequire({ vm, environments, requireHost }: VersionDeps, env: number): void {
  environments.compileIn(env, 'require');
  for (const fn of [requireHost.find, requireHost.load, requireHost.done]) vm.pushFunction(vm.L, fn);
  vm.call(vm.L, 3, 0);
}

/** Returns the host functions for lua/require.lua. `files` returns the files of the loading or running version. */
export function requireFunctions(vm: Vm, files: () => ScriptFiles): VersionDeps['requireHost'] {
  const { stack } = vm;
  return {
    /** find(name, templates) returns the module's path, or nil and an error. */
    find(L) {
      const found = files().find(stack.checkText(L, 1), stack.optText(L, 2));
      if ('problem' in found) return stack.pushFailure(L, found.problem);
      stack.pushText(L, found.path);
      return 1;
    },
    /** load(env, path) returns the compiled module, or nil and an error. */
    load(L) {
      const file = files().read(stack.checkText(L, 2));
      if (typeof file === 'string') return stack.pushFailure(L, file);
      const top = stack.getTop(vm.L);
      stack.pushValue(L, 1);
      stack.lua.lua_xmove(L, vm.L, 1);
      const problem = compileIn(vm, top + 1, file);
      if (problem === null) stack.lua.lua_xmove(vm.L, L, 1);
      stack.setTop(vm.L, top);
      return problem === null ? 1 : stack.pushFailure(L, problem);
    },
    /**
     * Clears a module's loading marker. This is a host function because Lua code cannot run while a callback is being
     * stopped.
     */
    done(L) {
      stack.setTop(L, 1);
      stack.pushNil(L);
      stack.setField(L, 'by');
      return 0;
    },
  };
}
