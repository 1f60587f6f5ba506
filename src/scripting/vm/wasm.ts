/**
 * Instantiates wasmoon's WebAssembly build of Lua 5.4 without wasmoon's JavaScript wrapper, whose checks make every
 * call several times slower. Only the imports for the clock, error unwinding, memory growth and float formatting are
 * provided. Files, processes and environment variables are therefore unreachable from any script.
 *
 * This depends on wasmoon's internals, so its version is pinned and test/scripting/vm/wasmoon.test.ts checks the
 * binary.
 */
import { randomInt } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { patchCompiler } from './compiler-fix.js';
import type { Dialect } from './dialect.js';
import { wasmFile } from './files.js';
import { patchFloatFormatting, writeFloat } from './floats.js';

/** The exports of the Lua build that lumesh uses. Pointers are numbers, and Lua integers are BigInts. */
export interface LuaExports {
  readonly memory: WebAssembly.Memory;
  stackSave(): number;
  stackRestore(pointer: number): void;
  malloc(size: number): number;
  free(pointer: number): void;
  lua_newstate(allocate: number, userData: number): number;
  lua_newthread(L: number): number;
  lua_resetthread(L: number, from: number): number;
  lua_gettop(L: number): number;
  lua_settop(L: number, top: number): void;
  lua_checkstack(L: number, slots: number): number;
  lua_pushvalue(L: number, at: number): void;
  lua_rotate(L: number, at: number, by: number): void;
  lua_xmove(from: number, to: number, count: number): void;
  lua_pushnil(L: number): void;
  lua_pushboolean(L: number, value: number): void;
  lua_pushinteger(L: number, value: bigint): void;
  lua_pushnumber(L: number, value: number): void;
  lua_pushlstring(L: number, pointer: number, length: number): number;
  lua_pushcclosure(L: number, fn: number, upvalues: number): void;
  lua_pushlightuserdata(L: number, pointer: number): void;
  lua_createtable(L: number, list: number, record: number): void;
  lua_newuserdatauv(L: number, size: number, values: number): number;
  lua_setiuservalue(L: number, at: number, n: number): number;
  lua_getiuservalue(L: number, at: number, n: number): number;
  lua_setmetatable(L: number, at: number): number;
  lua_getmetatable(L: number, at: number): number;
  lua_rawset(L: number, at: number): void;
  lua_rawseti(L: number, at: number, n: bigint): void;
  lua_rawget(L: number, at: number): number;
  lua_rawgeti(L: number, at: number, n: bigint): number;
  lua_rawlen(L: number, at: number): bigint;
  lua_rawequal(L: number, a: number, b: number): number;
  lua_next(L: number, at: number): number;
  lua_type(L: number, at: number): number;
  lua_isinteger(L: number, at: number): number;
  lua_toboolean(L: number, at: number): number;
  lua_tointegerx(L: number, at: number, isInteger: number): bigint;
  lua_tonumberx(L: number, at: number, isNumber: number): number;
  lua_tolstring(L: number, at: number, length: number): number;
  lua_topointer(L: number, at: number): number;
  lua_touserdata(L: number, at: number): number;
  /**
   * If `record` is 0, returns a pointer to the name of parameter `n` of the function at the top of the stack, or 0 if
   * there is no such parameter.
   */
  lua_getlocal(L: number, record: number, n: number): number;
  lua_error(L: number): number;
  lua_concat(L: number, count: number): void;
  lua_tothread(L: number, at: number): number;
  lua_pcallk(L: number, args: number, results: number, handler: number, context: number, continuation: number): number;
  lua_copy(L: number, from: number, to: number): void;
  lua_gethookcount(L: number): number;
  lua_getupvalue(L: number, at: number, n: number): number;
  lua_setupvalue(L: number, at: number, n: number): number;
  lua_resume(L: number, from: number, args: number, results: number): number;
  lua_yieldk(L: number, values: number, context: number, continuation: number): number;
  lua_isyieldable(L: number): number;
  lua_sethook(L: number, hook: number, mask: number, count: number): void;
  luaL_checklstring(L: number, at: number, length: number): number;
  luaL_checkinteger(L: number, at: number): bigint;
  luaL_checknumber(L: number, at: number): number;
  luaL_checktype(L: number, at: number, type: number): void;
  luaL_getmetafield(L: number, at: number, name: number): number;
  luaL_tolstring(L: number, at: number, length: number): number;
  luaL_loadbufferx(L: number, pointer: number, length: number, name: number, mode: number): number;
  luaL_requiref(L: number, name: number, open: number, global: number): void;
  luaL_traceback(L: number, of: number, text: number, level: number): void;
  luaL_where(L: number, level: number): void;
  luaL_ref(L: number, table: number): number;
  luaL_unref(L: number, table: number, ref: number): void;
  luaopen_base(L: number): number;
  luaopen_coroutine(L: number): number;
  luaopen_debug(L: number): number;
  luaopen_math(L: number): number;
  luaopen_string(L: number): number;
  luaopen_table(L: number): number;
  luaopen_utf8(L: number): number;
}

interface Runtime {
  readonly __indirect_function_table: {
    get(at: number): ((a: number, b: number) => void) | null;
    set(at: number, fn: unknown): void;
    grow(by: number): number;
  };
  __wasm_call_ctors(): void;
  emscripten_stack_init(): void;
  setThrew(threw: number, value: number): void;
  realloc(pointer: number, size: number): number;
}

export interface Wasm {
  readonly lua: LuaExports;
  /** Returns the number of bytes that Lua has allocated. */
  used(): number;
  /** Changes the number of bytes that Lua may allocate. */
  setLimit(bytes: number): void;
  /** Runs a small operation, such as formatting an error, with extra memory beyond the limit. */
  withSpare(run: () => void): void;
  /** Pointer to the allocator for lua_newstate, which enforces the memory limit. */
  readonly allocator: number;
  /** Returns a function pointer through which Lua can call `fn` as a lua_CFunction. */
  pointerTo(fn: (L: number) => number): number;
  pointerToHook(fn: (L: number, record: number) => void): number;
  /** Returns a function pointer for one of the build's own exports, such as luaopen_string. */
  pointerOf(fn: unknown): number;
}

export interface WasmLimits {
  /**
   * Maximum number of bytes that Lua may allocate. At the limit, Lua collects garbage and then raises "not enough memory".
   */
  readonly memoryBytes: number;
  /** Called before a block of at least LARGE_BLOCK_BYTES is allocated, resized or freed. */
  large(oldBytes: number, newBytes: number): void;
  /** Called when an allocation fails. */
  refused(): void;
}

/** Memory beyond Lua's own allocations: the C stack, static data and malloc overhead. */
const OVERHEAD_BYTES = 8 * 1024 * 1024;
const SPARE_BYTES = 256 * 1024;
/** The allocator stores its limit in 32 bits. */
const MAX_LIMIT_BYTES = 2 ** 32 - 1;
const PAGE_BYTES = 65536;

/**
 * Offset of `allowhook` in lua_State, for which Lua has no API. Lua clears the field while a hook runs. If the hook
 * raises an error, only a pcall restores the field, so CpuLimit restores it for a coroutine that died outside a pcall.
 * Otherwise later code on that thread, including __close handlers, could not be stopped.
 */
export const ALLOW_HOOK_OFFSET = 7;

// These constants mirror wasm/allocator.wat. A test checks that they match.
/** Allocations of at least this size are reported to JavaScript, which checks the CPU limit. */
export const LARGE_BLOCK_BYTES = 65536;

/** The largest block size that has a free list. */
const SMALL_BYTES = 256;
/** The difference in block size between consecutive free lists. */
const STEP_BYTES = 16;
/** Size of the array of free-list heads. The allocator's `lists` global must point to this many zeroed bytes. */
export const LISTS_BYTES = (SMALL_BYTES / STEP_BYTES + 1) * 4;

let plain: Promise<WebAssembly.Module> | undefined;
let connmix: Promise<WebAssembly.Module> | undefined;

/** Creates an instance with its own memory and function table. The code is compiled once per process and dialect. */
export async function loadWasm(limits: WasmLimits, dialect: Dialect): Promise<Wasm> {
  const build = () => readFile(createRequire(import.meta.url).resolve('wasmoon/dist/glue.wasm')).then(patchCompiler);
  if (dialect === 'connmix')
    connmix ??= build()
      .then(patchFloatFormatting)
      .then((bytes) => WebAssembly.compile(bytes));
  else plain ??= build().then((bytes) => WebAssembly.compile(bytes));
  const budget = { bytes: limits.memoryBytes };
  const instance = await instantiateLua(await (dialect === 'connmix' ? connmix : plain)!, budget);
  const exports = instance.exports as unknown as LuaExports & Runtime;
  exports.emscripten_stack_init();
  exports.__wasm_call_ctors();
  const allocator = await WebAssembly.instantiate(await wasmFile('allocator'), {
    lua: {
      memory: exports.memory,
      realloc: exports.realloc,
      free: exports.free,
      large: (from: number, to: number) => limits.large(from, to),
      refused: () => limits.refused(),
    },
  });
  const { allocate, used, limit, lists } = allocator.exports as unknown as {
    allocate: unknown;
    used: { value: number };
    limit: { value: number };
    lists: { value: number };
  };
  const setLimit = (bytes: number): void => {
    budget.bytes = bytes;
    limit.value = Math.min(bytes, MAX_LIMIT_BYTES);
  };
  setLimit(limits.memoryBytes);
  lists.value = exports.malloc(LISTS_BYTES);
  Buffer.from(exports.memory.buffer).fill(0, lists.value, lists.value + LISTS_BYTES);
  const table = exports.__indirect_function_table;
  const pointerOf = (fn: unknown): number => {
    const at = table.grow(1);
    table.set(at, fn);
    return at;
  };
  const callable = await trampolines();
  return {
    lua: exports,
    used: () => used.value >>> 0,
    setLimit,
    withSpare(run) {
      const { bytes } = budget;
      setLimit(bytes + SPARE_BYTES);
      try {
        run();
      } finally {
        setLimit(bytes);
      }
    },
    allocator: pointerOf(allocate),
    pointerOf,
    pointerTo: (fn) => pointerOf(callable('function', fn)),
    pointerToHook: (fn) => pointerOf(callable('hook', fn)),
  };
}

async function instantiateLua(
  module: WebAssembly.Module,
  budget: { readonly bytes: number },
): Promise<WebAssembly.Instance> {
  const absent = (name: string) => () => {
    throw new Error(`the Lua runtime called ${name}, which lumesh does not provide; please report this bug`);
  };
  const imports: Record<string, Record<string, unknown>> = {};
  for (const { module: from, name } of WebAssembly.Module.imports(module)) {
    imports[from] ??= {};
    imports[from][name] = absent(name);
  }
  let runtime: Runtime & LuaExports;
  // Cache the functions, because each table lookup is slow.
  const called: ((a: number, b: number) => void)[] = [];
  Object.assign(imports.env, {
    /** Emscripten's setjmp support: calls a function and records whether it exited through longjmp. */
    invoke_vii(fn: number, a: number, b: number): void {
      const stack = runtime.stackSave();
      called[fn] ??= runtime.__indirect_function_table.get(fn) as (a: number, b: number) => void;
      try {
        called[fn](a, b);
      } catch (thrown) {
        runtime.stackRestore(stack);
        if (thrown !== UNWIND) throw thrown;
        runtime.setThrew(1, 0);
      }
    },
    /** Emscripten's longjmp, which Lua uses for errors and yields. */
    _emscripten_throw_longjmp(): never {
      throw UNWIND;
    },
    /** Handles an error outside any protected call, as when a push from JavaScript reaches the memory limit. */
    abort(): never {
      throw new LuaPanic();
    },
    /** Lua uses the time only as a random seed, which must differ between nodes that start together. */
    emscripten_date_now: () => randomInt(2 ** 47),
    emscripten_resize_heap(bytes: number): number {
      const now = runtime.memory.buffer.byteLength;
      const end = Math.max(now, budget.bytes + OVERHEAD_BYTES);
      if (bytes >>> 0 > end) return 0;
      const pages = Math.ceil((Math.min(end, Math.max(bytes >>> 0, now * 1.2)) - now) / PAGE_BYTES);
      try {
        runtime.memory.grow(pages);
        return 1;
      } catch {
        return 0;
      }
    },
  });
  Object.assign(imports.wasi_snapshot_preview1, {
    environ_sizes_get(count: number, size: number): number {
      const view = new DataView(runtime.memory.buffer);
      view.setUint32(count, 0, true);
      view.setUint32(size, 0, true);
      return 0;
    },
    environ_get: () => 0,
    /** The patched build calls this import to format floats (floats.ts). */
    fd_read: (text: number, _size: number, _format: number, value: number) =>
      writeFloat(runtime.memory.buffer, text, value),
  });
  const instance = await WebAssembly.instantiate(module, imports);
  runtime = instance.exports as unknown as typeof runtime;
  return instance;
}

/** Thrown if an allocation fails outside any Lua call. The affected thread cannot be used again. */
export class LuaPanic extends Error {
  override readonly name = 'LuaPanic';
  constructor() {
    super('not enough memory');
  }
}

/** The value that a longjmp throws. Host functions must let it propagate. */
export const UNWIND = Number.POSITIVE_INFINITY;

/**
 * A function table accepts only WebAssembly functions, so each JavaScript function is wrapped in a module that
 * re-exports it.
 */
async function trampolines(): Promise<(kind: 'function' | 'hook', fn: unknown) => unknown> {
  const modules = { function: await wasmFile('function'), hook: await wasmFile('hook') };
  return (kind, fn) => new WebAssembly.Instance(modules[kind], { host: { call: fn } }).exports.call;
}
