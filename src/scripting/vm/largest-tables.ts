/**
 * Finds the variables of a script that hold the most memory. Sizes are estimated from a sample of each table, and the
 * search has a fixed number of steps. It runs no Lua code and leaves the tables unchanged.
 */
import { LUA_TYPE, REGISTRY } from './stack.js';
import type { Vm } from './vm.js';

export interface TableSize {
  /** The variable, such as "global seen" or "local history". */
  readonly name: string;
  /** Number of entries that were counted. It is a lower bound if the search ran out of steps. */
  readonly entries: number;
  /** The estimated size, including nested tables and strings. */
  readonly bytes: number;
}

/** Maximum number of table entries to visit in total, and for one variable. */
const MAX_STEPS = 4_000_000;
const MAX_VARIABLE_STEPS = 1_000_000;
/** Number of entries per table whose contents are measured. */
const SAMPLE_ENTRIES = 100;
/** A sample ends early after this many nested objects, or when the search has visited `MAX_OBJECTS`. */
const MAX_SAMPLE_OBJECTS = 10_000;
const MAX_OBJECTS = 200_000;
/** Maximum nesting of tables and functions, and the stack slots that each level needs. */
const MAX_DEPTH = 16;
const SLOTS_PER_LEVEL = 4;
const MAX_NAME_LENGTH = 64;
/** Approximate sizes of Lua's objects. */
const ENTRY_BYTES = 24;
const OBJECT_BYTES = 32;
const THREAD_BYTES = 800;

/** Returns the tables in global and local variables, largest first. `env` is the registry reference of the globals. */
export function largestTables(vm: Vm, env: number): TableSize[] {
  const { L, stack } = vm;
  const search = new Search(vm);
  const top = stack.getTop(L);
  vm.wasm.withSpare(() =>
    vm.attempt(() => {
      if (stack.lua.lua_checkstack(L, (MAX_DEPTH + 2) * SLOTS_PER_LEVEL) === 0) return;
      stack.pushRef(L, env);
      search.run(top + 1);
    }),
  );
  stack.setTop(L, top);
  return search.found.sort((a, b) => b.bytes - a.bytes);
}

/** Each method that takes an index expects an absolute one, and leaves the stack as it was. */
class Search {
  readonly found: TableSize[] = [];
  /** Addresses of the objects that have been visited. */
  private readonly seen = new Set<number>();
  private steps = 0;
  private maxSteps = MAX_STEPS;

  constructor(private readonly vm: Vm) {}

  run(env: number): void {
    const { L, stack } = this.vm;
    this.isNew(env);
    // Local variables come first, so that a module is not reported as a part of `package`. The registry has the
    // functions of timers.
    for (const table of [env, REGISTRY]) {
      this.forEach(table, (_key, value) => {
        if (stack.type(L, value) === LUA_TYPE.function) this.searchFunction(value, 0);
      });
    }
    this.forEach(env, (key, value) => {
      if (stack.type(L, key) === LUA_TYPE.string) this.record(`global ${stack.describe(L, key)}`, value, 0);
    });
  }

  /** Records the local variables that a function uses. */
  private searchFunction(at: number, depth: number): void {
    if (depth >= MAX_DEPTH || !this.isNew(at)) return;
    const { L, stack } = this.vm;
    const value = stack.getTop(L) + 1;
    for (let n = 1; ; n++) {
      const pointer = stack.lua.lua_getupvalue(L, at, n);
      if (pointer === 0) return;
      const name = stack.decode(pointer, stack.heap().indexOf(0, pointer) - pointer);
      if (stack.type(L, value) === LUA_TYPE.function) this.searchFunction(value, depth + 1);
      // The runtime's own variables have no names.
      else if (/^\w+$/.test(name)) this.record(`local ${name}`, value, depth + 1);
      stack.setTop(L, value - 1);
    }
  }

  private record(name: string, at: number, depth: number): void {
    const { L, stack } = this.vm;
    if (stack.type(L, at) !== LUA_TYPE.table || !this.isNew(at)) return;
    const outerMaxSteps = this.maxSteps;
    this.maxSteps = Math.min(outerMaxSteps, this.steps + MAX_VARIABLE_STEPS);
    this.found.push({ name: name.slice(0, MAX_NAME_LENGTH), ...this.measureTable(at, depth) });
    this.maxSteps = outerMaxSteps;
  }

  private measureTable(at: number, depth: number): Omit<TableSize, 'name'> {
    const { L, stack } = this.vm;
    let counted = 0;
    let sampled = 0;
    let sampledBytes = 0;
    const maxObjects = Math.min(this.seen.size + MAX_SAMPLE_OBJECTS, MAX_OBJECTS);
    this.forEach(at, (key, value) => {
      counted++;
      if (sampled === SAMPLE_ENTRIES || (sampled > 0 && this.seen.size >= maxObjects)) return;
      sampled++;
      sampledBytes += this.measure(key, depth + 1) + this.measure(value, depth + 1);
    });
    // The length of a table with gaps can far exceed its number of entries, so it only replaces an incomplete count.
    const entries = this.steps < this.maxSteps ? counted : Math.max(counted, Number(stack.lua.lua_rawlen(L, at)));
    return { entries, bytes: OBJECT_BYTES + entries * (ENTRY_BYTES + sampledBytes / Math.max(1, sampled)) };
  }

  private measure(at: number, depth: number): number {
    const { L, stack } = this.vm;
    switch (stack.type(L, at)) {
      case LUA_TYPE.string:
        return this.isNew(at) ? OBJECT_BYTES + Number(stack.lua.lua_rawlen(L, at)) : 0;
      case LUA_TYPE.table:
        return depth < MAX_DEPTH && this.isNew(at) ? this.measureTable(at, depth).bytes : 0;
      case LUA_TYPE.function:
        this.searchFunction(at, depth);
        return OBJECT_BYTES;
      case LUA_TYPE.thread:
        return THREAD_BYTES;
      default:
        return 0;
    }
  }

  /** Calls `visit` with the indexes of each key and value, until the steps are used up. */
  private forEach(table: number, visit: (key: number, value: number) => void): void {
    const { L, stack } = this.vm;
    const key = stack.getTop(L) + 1;
    stack.pushNil(L);
    while (this.steps < this.maxSteps && stack.next(L, table) !== 0) {
      this.steps++;
      visit(key, key + 1);
      stack.setTop(L, key);
    }
    stack.setTop(L, key - 1);
  }

  /** Marks an object as visited. Returns false if it already was. */
  private isNew(at: number): boolean {
    const address = this.vm.stack.lua.lua_topointer(this.vm.L, at);
    if (this.seen.has(address)) return false;
    this.seen.add(address);
    return true;
  }
}
