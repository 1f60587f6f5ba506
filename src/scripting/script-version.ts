/**
 * One loaded version of the scripts: a global table of its own, the entry file and the modules it required, and references to the
 * functions that callbacks go through. `load` runs the top level; what goes wrong there is an error text with file and line.
 */

import type { Environments } from './environment.js';
import type { HostFunction } from './lua-api/module.js';
import type { Scheduler } from './scheduler.js';
import type { ReadScript, ScriptFiles } from './script-files.js';
import { IDLE_BACKSLASH, withoutIdleBackslashes } from './vm/dialect.js';
import { LUA_TYPE } from './vm/stack.js';
import type { Vm } from './vm/vm.js';

/** What lua/dispatch.lua returns, in order, and what each is called in logs and counts. */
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
  question: 'a callback',
  presence: 'on_presence',
} as const;
export type EntryName = keyof typeof CALLBACK_NAMES;
const ENTRIES = Object.keys(CALLBACK_NAMES) as EntryName[];

export interface ScriptVersion {
  readonly generation: number;
  readonly entries: Readonly<Record<EntryName, bigint>>;
  /** Whether the script has a global function of this name now. */
  defines(name: string): boolean;
  /** Its global functions that are named like callbacks. */
  callbacks(): string[];
  /** Whether there is anything under a dotted name: `mix.mesh.publish`. */
  finds(name: string): boolean;
  /** Lets go of everything; callbacks that still wait keep what they use. */
  release(): void;
}

export interface VersionParts {
  readonly vm: Vm;
  readonly scheduler: Scheduler<unknown>;
  readonly environments: Environments;
  /** Host functions of lua/dispatch.lua and lua/require.lua. */
  readonly dispatching: Readonly<Record<string, HostFunction>>;
  readonly requiring: { readonly find: HostFunction; readonly load: HostFunction; readonly done: HostFunction };
}

/** Compiles and runs the entry file in a fresh environment. A string: why it does not load. */
export function loadVersion(parts: VersionParts, generation: number, files: ScriptFiles): ScriptVersion | string {
  const { vm } = parts;
  const { L, stack } = vm;
  const top = stack.getTop(L);
  try {
    parts.environments.push(generation);
    const env = stack.getTop(L);
    const entries = pushEntries(parts, env);
    setRequire(parts, env);
    const problem = runEntry(parts, env, files, generation);
    if (problem !== null) {
      for (const ref of Object.values(entries)) stack.release(L, Number(ref));
      return problem;
    }
    stack.pushValue(L, env);
    return versionOf(vm, generation, entries, stack.keep(L));
  } finally {
    stack.setTop(L, top);
  }
}

/** `env`: the script's globals, a table in the registry. */
function versionOf(
  { L, stack }: Vm,
  generation: number,
  entries: ScriptVersion['entries'],
  env: number,
): ScriptVersion {
  return {
    generation,
    entries,
    defines(name) {
      stack.pushKept(L, env);
      const type = stack.getField(L, -1, name);
      stack.setTop(L, -3);
      return type === LUA_TYPE.function;
    },
    callbacks() {
      const names: string[] = [];
      const before = stack.getTop(L);
      stack.pushKept(L, env);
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
      stack.pushKept(L, env);
      const found = name
        .split('.')
        .every((part) => stack.type(L, -1) === LUA_TYPE.table && stack.getField(L, -1, part) > LUA_TYPE.nil);
      stack.setTop(L, before);
      return found;
    },
    release() {
      stack.release(L, env);
      for (const ref of Object.values(entries)) stack.release(L, Number(ref));
    },
  };
}

function pushEntries({ vm, environments, dispatching }: VersionParts, env: number): Record<EntryName, bigint> {
  const { L, stack } = vm;
  environments.compileIn(env, 'dispatch');
  vm.pushFunctions(L, dispatching);
  vm.call(L, 1, ENTRIES.length);
  const refs = {} as Record<EntryName, bigint>;
  for (const name of [...ENTRIES].reverse()) refs[name] = BigInt(stack.keep(L));
  return refs;
}

/** On a coroutine, so that the limits hold and an error has a traceback. */
function runEntry({ vm, scheduler }: VersionParts, env: number, files: ScriptFiles, generation: number): string | null {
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

/** Compiles a file of the script with the table at `env` as its global table; pushes the function on the main state. */
function compileIn(vm: Vm, env: number, file: ReadScript): string | null {
  const name = `@${file.name}`;
  let problem = vm.compile(vm.L, file.text, name);
  if (vm.dialect === 'connmix' && problem !== null && IDLE_BACKSLASH.test(problem))
    problem = vm.compile(vm.L, withoutIdleBackslashes(file.text), name);
  if (problem !== null) return problem;
  vm.stack.pushValue(vm.L, env);
  vm.stack.lua.lua_setupvalue(vm.L, -2, 1);
  return null;
}

function setRequire({ vm, environments, requiring }: VersionParts, env: number): void {
  environments.compileIn(env, 'require');
  for (const fn of [requiring.find, requiring.load, requiring.done]) vm.pushFunction(vm.L, fn);
  vm.call(vm.L, 3, 0);
}

/** The host functions of lua/require.lua; `files` are those of the version that is being loaded or runs. */
export function requireFunctions(vm: Vm, files: () => ScriptFiles): VersionParts['requiring'] {
  const { stack } = vm;
  return {
    find(L) {
      const found = files().find(stack.checkText(L, 1));
      if ('problem' in found) return stack.pushFailure(L, found.problem);
      stack.pushText(L, found.path);
      return 1;
    },
    /** (env, path): the compiled module, or nil and the problem. */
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
    /** Not in Lua, where it would not run for a callback that is being stopped. */
    done(L) {
      stack.setTop(L, 1);
      stack.pushNil(L);
      stack.setField(L, 'by');
      return 0;
    },
  };
}
