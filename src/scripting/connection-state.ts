/** What scripting keeps for one connection: its Lua object, what waits for its turn, and who waits for its context. */

import type { InboundSource } from '../flow-control/inbound-budget.js';
import type { Framing } from './framing.js';
import type { HookCall } from './hook-call.js';
import type { ScriptConnection } from './host.js';
import { REGISTRY, ScriptError, type Stack } from './vm/stack.js';

/** Something that happened while a callback of the same connection was under way. */
export type QueuedEvent =
  | { readonly kind: 'message'; readonly payload: Buffer; readonly binary: boolean }
  /** There is something in `framing`. */
  | { readonly kind: 'bytes' }
  /** The client has finished sending. */
  | { readonly kind: 'ended' }
  | { readonly kind: 'question'; readonly question: HookCall }
  | { readonly kind: 'closed'; readonly error: string | null };

export class ConnectionState implements InboundSource {
  /** A callback of this connection runs or waits. */
  busy = false;
  /** `next` of callback-queue.ts is at work. */
  draining = false;
  paused = false;
  closed = false;
  /** The callback that is told of its end; null for a door's client that was not let in. */
  farewell: 'on_close' | 'on_disconnect' | null = 'on_close';
  /** While on_handshake runs: accepts the client now, where the script wants something that only an open connection can do. */
  letIn: (() => void) | null = null;
  queue: QueuedEvent[] | null = null;
  queuedBytes = 0;
  /** Context key → those that wait for it. Called with false when the connection closes. */
  waiters: Map<string, Set<(set: boolean) => void>> | null = null;
  /** Socket servers: the bytes received so far. */
  framing: Framing | null = null;
  /** There are packets left in `framing` that the pace did not allow. */
  more = false;
  /** For callback-throttle.ts: whether it waits in the line; the turn of its last callback, how many it started in that, and how many it may. */
  inLine = false;
  turn = 0;
  used = 0;
  share = 0;
  /** protocol_input has begun and not yet given a packet. */
  inInput = false;
  /** Why scripting closed it, where the script did not ask for it. */
  refusal: string | null = null;
  /** Reference of its Lua object in the registry, as lua_rawgeti takes it; 0 until a script asks for the object. */
  ref = 0n;
  /** The same for its `buf`. */
  bufferRef = 0n;

  private closing: NodeJS.Timeout | undefined;

  constructor(
    readonly connection: ScriptConnection,
    /** By which its Lua object names it. */
    readonly handle: number,
  ) {}

  get remoteAddress(): string {
    return this.connection.remoteAddress;
  }

  /** Closes a client for what it sent; on_close is told why. */
  refuse(code: number, why: string): void {
    this.refusal = why;
    this.connection.close(code, why);
  }

  /** What it sent and nobody has handled is freed at once: a callback may wait for long. */
  refuseUnfinished(why: string): void {
    this.framing?.clear();
    this.queue = this.queue?.filter(({ kind }) => kind !== 'message' && kind !== 'bytes') ?? null;
    this.queuedBytes = 0;
    if (this.connection.isOpen) this.refuse(1013, why);
  }

  /** Closes it in so many seconds, whatever was said before; null: not at all. */
  closeAfter(seconds: number | null, code: number, reason: string): void {
    clearTimeout(this.closing);
    if (seconds === null || this.closed) return;
    // In whole seconds: Node.js keeps timers of the same length in one list.
    const step = Math.min(Math.ceil(seconds), LONGEST_TIMER_SECONDS);
    const then = (): void => {
      if (step < seconds) return this.closeAfter(seconds - step, code, reason);
      // Only an open connection can be closed, as with conn:close.
      this.letIn?.();
      this.connection.close(code, reason);
    };
    this.closing = setTimeout(then, step * 1000).unref();
  }

  /** The connection is gone. */
  end(): void {
    this.closed = true;
    clearTimeout(this.closing);
    this.wakeAll();
  }

  /** Ends the waits for a context key. */
  wake(key: string): void {
    const waiting = this.waiters?.get(key);
    if (waiting === undefined) return;
    this.waiters?.delete(key);
    for (const end of waiting) end(true);
  }

  wakeAll(): void {
    const waiters = this.waiters;
    this.waiters = null;
    for (const waiting of waiters?.values() ?? []) for (const end of waiting) end(false);
  }
}

/** setTimeout takes 31 bits of milliseconds. */
const LONGEST_TIMER_SECONDS = 2_000_000;

/** Tells our userdata from any other: "lm" and the kind. */
const CONNECTION_MARK = 0x6c6d01;
const BUFFER_MARK = 0x6c6d02;
const USERDATA_BYTES = 8;
/** mix.null, mix.empty_array and the like are light userdata with numbers up to here in the place of a pointer. */
const LARGEST_CONSTANT = 1023;
/** Values kept in the userdata, so that an object outlives its connection: id, address, context, bytes of the context. */
const [ID_VALUE, ADDRESS_VALUE] = [1, 2];
const VALUES = 4;

/** All connections of one script, and their Lua objects: userdata that scripts cannot make or change. */
export class Connections {
  private readonly states = new Map<number, ConnectionState>();
  private last = 0;
  /** Metatables, in the registry. */
  private ofConnections = 0;
  private ofBuffers = 0;

  constructor(
    private readonly stack: Stack,
    private readonly L: number,
  ) {}

  /** What scripts may call on a connection and on its `buf`: tables in the registry. To be set before the first callback. */
  setMethods(ofConnections: number, ofBuffers: number): void {
    this.ofConnections = this.keepMetatable(ofConnections, 'connection');
    this.ofBuffers = this.keepMetatable(ofBuffers, 'buf');
  }

  /** Scripts see its methods and nothing else. */
  private keepMetatable(methods: number, name: string): number {
    const { L, stack } = this;
    stack.createTable(L, 0, 3);
    stack.pushKept(L, methods);
    stack.setField(L, '__index');
    stack.pushBoolean(L, 0);
    stack.setField(L, '__metatable');
    stack.pushText(L, name);
    stack.setField(L, '__name');
    return stack.keep(L);
  }

  has(state: ConnectionState): boolean {
    return this.states.get(state.handle) === state;
  }

  get size(): number {
    return this.states.size;
  }

  add(connection: ScriptConnection): ConnectionState {
    do this.last = (this.last + 1) & 0x7fffffff;
    while (this.states.has(this.last));
    const state = new ConnectionState(connection, this.last);
    this.states.set(state.handle, state);
    connection.scriptState = state;
    return state;
  }

  /** Sends a text to all that get the messages of that channel with their positions. */
  notify(channel: string, text: Uint8Array): void {
    for (const { connection } of this.states.values())
      if (connection.isOpen && connection.usesPublishHook(channel)) connection.send(text, false);
  }

  /** Forgets a connection after its last callback. */
  drop(state: ConnectionState): void {
    this.states.delete(state.handle);
    if (state.ref !== 0n) this.stack.release(this.L, Number(state.ref));
    if (state.bufferRef !== 0n) this.stack.release(this.L, Number(state.bufferRef));
    state.ref = 0n;
    state.bufferRef = 0n;
  }

  wakeAll(): void {
    for (const state of this.states.values()) state.wakeAll();
  }

  push(L: number, state: ConnectionState): void {
    const { stack } = this;
    const { lua } = stack;
    if (state.ref !== 0n) {
      lua.lua_rawgeti(L, REGISTRY, state.ref);
      return;
    }
    const own = lua.lua_newuserdatauv(L, USERDATA_BYTES, VALUES);
    stack.setInt32At(own, CONNECTION_MARK);
    stack.setInt32At(own + 4, state.handle);
    stack.pushText(L, state.connection.id);
    lua.lua_setiuservalue(L, -2, ID_VALUE);
    stack.pushText(L, state.connection.remoteAddress);
    lua.lua_setiuservalue(L, -2, ADDRESS_VALUE);
    stack.pushKept(L, this.ofConnections);
    lua.lua_setmetatable(L, -2);
    stack.pushValue(L, -1);
    state.ref = BigInt(stack.keep(L));
  }

  /** Pushes the connection's `buf`. */
  pushBuffer(L: number, state: ConnectionState): void {
    const { stack } = this;
    if (state.bufferRef !== 0n) {
      stack.lua.lua_rawgeti(L, REGISTRY, state.bufferRef);
      return;
    }
    const own = stack.lua.lua_newuserdatauv(L, USERDATA_BYTES, 0);
    stack.setInt32At(own, BUFFER_MARK);
    stack.setInt32At(own + 4, state.handle);
    stack.pushKept(L, this.ofBuffers);
    stack.lua.lua_setmetatable(L, -2);
    stack.pushValue(L, -1);
    state.bufferRef = BigInt(stack.keep(L));
  }

  /** The connection whose `buf` is the first argument; undefined when it is gone. */
  bufferAt(L: number): ConnectionState | undefined {
    return this.states.get(this.handleAt(L, BUFFER_MARK, 'buf:method(…)'));
  }

  /** The connection whose object is the first argument; undefined when it is gone. Raises when it is no such object. */
  at(L: number): ConnectionState | undefined {
    return this.states.get(this.handleAt(L, CONNECTION_MARK, 'conn:method(…)'));
  }

  /** The same for what needs the client: one whose on_handshake still runs is let in for it. */
  reached(L: number): ConnectionState | undefined {
    const state = this.at(L);
    state?.letIn?.();
    return state;
  }

  /** Pushes the client id or address of the object that is the first argument. */
  pushId(L: number): void {
    this.handleAt(L, CONNECTION_MARK, 'conn:method(…)');
    this.stack.lua.lua_getiuservalue(L, 1, ID_VALUE);
  }
  pushAddress(L: number): void {
    this.handleAt(L, CONNECTION_MARK, 'conn:method(…)');
    this.stack.lua.lua_getiuservalue(L, 1, ADDRESS_VALUE);
  }

  private handleAt(L: number, mark: number, usage: string): number {
    const { stack } = this;
    // A light userdata is one of our constants and points to no memory of Lua's.
    const own = stack.lua.lua_touserdata(L, 1);
    if (own > LARGEST_CONSTANT && stack.int32At(own) === mark) return stack.int32At(own + 4);
    throw new ScriptError(`call it with a colon: ${usage}`);
  }
}
