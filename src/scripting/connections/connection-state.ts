/** Per-connection scripting state: the Lua object, the event queue, and the callbacks that wait for context values. */

import type { InboundSource } from '../../flow-control/inbound-budget.js';
import { forEachBatched } from '../../runtime/for-each-batched.js';
import type { HookCall } from '../callbacks/hook-call.js';
import type { ScriptConnection } from '../host.js';
import { REGISTRY, ScriptError, type Stack } from '../vm/stack.js';
import type { Framing } from './framing.js';

/** An event that arrived while another callback for the same connection was in progress. */
export type QueuedEvent =
  /** `isInspected` is set by subscribe-read-ahead.ts. */
  | { readonly kind: 'message'; readonly payload: Buffer; readonly binary: boolean; isInspected: boolean }
  /** `framing` has unprocessed bytes. */
  | { readonly kind: 'bytes' }
  /** The client has finished sending. */
  | { readonly kind: 'ended' }
  | { readonly kind: 'hook'; readonly call: HookCall }
  | { readonly kind: 'closed'; readonly error: string | null };

export class ConnectionState implements InboundSource {
  /** True while a callback for this connection is running or suspended. */
  busy = false;
  /** True while CallbackQueue is running this connection's queued events. */
  draining = false;
  paused = false;
  closed = false;
  /** The callback to run when the connection closes. Null for an adapter client that was never accepted. */
  closeCallback: 'on_close' | 'on_disconnect' | null = 'on_close';
  /**
   * Set while on_handshake or on_sse runs. Opens the connection early if the script does something that needs it.
   */
  acceptEarly: (() => void) | null = null;
  queue: QueuedEvent[] | null = null;
  queuedBytes = 0;
  /** The pending `conn:subscribe` call, if it may replay messages. `readAhead` is its option. */
  replay: { readonly channel: string; readonly readAhead: boolean } | null = null;
  /** Set from the time that a request queues behind such a call until the queue is empty (overtaking.ts). */
  delay: { readonly timer: NodeJS.Timeout; isLong: boolean } | null = null;
  /** True while a second callback is in progress, because its request has overtaken a replay. */
  overlaps = false;
  /** The callbacks that wait for a context value, by key. Each is called with false if the connection closes. */
  waiters: Map<string, Set<(set: boolean) => void>> | null = null;
  /** The receive buffer of a TCP connection. */
  framing: Framing | null = null;
  /** True if the throttle deferred packets that are still in `framing`. */
  hasDeferredPackets = false;
  /** True while the connection is in the run queue of callback-throttle.ts. */
  inRunQueue = false;
  /** The throttle's tick in which the connection last tried to start a callback. */
  tick = 0;
  /** Number of callbacks that the connection has tried to start in that tick. */
  used = 0;
  /** Number of callbacks that the connection may start in that tick. */
  share = 0;
  /** True while protocol_input is running and has not yet returned a packet. */
  inInput = false;
  /** The close reason if the runtime, rather than the script, closed the connection. */
  refusal: string | null = null;
  /** Registry reference of the connection's Lua object, or 0 until a script first uses the object. */
  ref = 0n;
  /** Registry reference of the connection's `buf` object. */
  bufferRef = 0n;

  /**
   * How the client has logged in: with a token that the listener verified, or through the script's `conn:set_user`. A
   * `guest` is not logged in, but `login = "optional"` has admitted it.
   */
  login: 'none' | 'guest' | 'token' | 'script' = 'none';
  /** A valid token whose login is incomplete. An edited access.lua may still refuse it before it sets the user. */
  verifiedToken: { readonly user: string; readonly expiresAt: number | null } | null = null;

  /** The Unix time in seconds at which the token of the login expires. */
  private expiresAt: number | null = null;
  private closing: NodeJS.Timeout | undefined;
  /** The Unix time in seconds for which a close is scheduled. */
  private closesAt: number | null = null;

  constructor(
    readonly connection: ScriptConnection,
    /** The number that identifies this connection inside its Lua object. */
    readonly handle: number,
  ) {}

  get remoteAddress(): string {
    return this.connection.remoteAddress;
  }

  /** Disconnects a client because of its input. on_close receives the reason. */
  refuse(code: number, reason: string): void {
    this.refusal = reason;
    this.connection.close(code, reason);
  }

  /**
   * Disconnects the client and frees its unprocessed input immediately, because its callback may stay suspended for a
   * long time.
   */
  rejectPartial(why: string): void {
    this.framing?.clear();
    this.queue = this.queue?.filter(({ kind }) => kind !== 'message' && kind !== 'bytes') ?? null;
    this.queuedBytes = 0;
    if (this.connection.isOpen) this.refuse(1013, why);
  }

  /** Sets the connection's user, which completes, replaces or ends its login. */
  setUser(user: string): void {
    const token = this.verifiedToken;
    this.verifiedToken = null;
    if (token !== null) this.expiresAt = token.expiresAt;
    if (token?.user === user) this.login = 'token';
    else if (user === '' && this.connection.user !== '') this.login = 'none';
    else if (user !== '' && this.login !== 'token') this.login = 'script';
    this.connection.user = user;
  }

  /** Closes the connection when its token expires, unless an earlier close is scheduled. */
  closeAtExpiry(): void {
    const { expiresAt } = this;
    if (expiresAt === null || (this.closesAt !== null && this.closesAt <= expiresAt)) return;
    const seconds = expiresAt - unixSeconds();
    // An expired token gets no timer, because a script could restart that timer with each message.
    if (seconds > 0) this.closeAfter(seconds, ...TOKEN_EXPIRED);
    else this.close(...TOKEN_EXPIRED);
  }

  /** Closes the connection. A client whose on_handshake is still running must be accepted first. */
  close(code: number, reason: string): void {
    this.acceptEarly?.();
    this.connection.close(code, reason);
  }

  /** Schedules a close after `seconds`, replacing any earlier schedule. Null cancels it. */
  closeAfter(seconds: number | null, code: number, reason: string): void {
    clearTimeout(this.closing);
    this.closesAt = seconds === null ? null : unixSeconds() + seconds;
    if (seconds === null || this.closed) return;
    // Round to whole seconds, because Node.js groups timers with the same delay in one list.
    const step = Math.min(Math.ceil(seconds), LONGEST_TIMER_SECONDS);
    const onTimeout = (): void => {
      if (step < seconds) return this.closeAfter(seconds - step, code, reason);
      this.close(code, reason);
    };
    this.closing = setTimeout(onTimeout, step * 1000).unref();
  }

  /** Marks the connection as closed and wakes its waiters. */
  end(): void {
    this.closed = true;
    clearTimeout(this.closing);
    this.endDelay();
    this.wakeAll();
  }

  endDelay(): void {
    clearInterval(this.delay?.timer);
    this.delay = null;
  }

  /** Resumes the callbacks that wait for a context key. */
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

const TOKEN_EXPIRED = [4401, 'the token has expired'] as const;
const GUEST_ACCESS_ENDED = [1013, 'the access rules for guests have changed'] as const;
const CLOSES_PER_BATCH = 200;

const unixSeconds = (): number => Math.floor(Date.now() / 1000);

/** setTimeout accepts at most 2^31 - 1 milliseconds. */
const LONGEST_TIMER_SECONDS = 2_000_000;

/** Tags that identify our userdata: the bytes "lm" followed by the kind. */
const CONNECTION_MARK = 0x6c6d01;
const BUFFER_MARK = 0x6c6d02;
const USERDATA_BYTES = 8;
/** Constants such as mix.null and mix.empty_array are light userdata whose pointer value is at most this number. */
const LARGEST_CONSTANT = 1023;
/**
 * Indexes of the userdata's user values. They hold the ID, address, context and context size, so the object stays
 * usable after its connection closes.
 */
const [ID_VALUE, ADDRESS_VALUE] = [1, 2];
const VALUES = 4;

/** The connections of one script and their Lua objects, which are userdata that scripts cannot forge or modify. */
export class Connections {
  /** Calls the script's `on_consumer_event`. */
  onConsumerEvent: (clientId: string, channel: string, event: string, position?: string) => void = () => {};
  private readonly states = new Map<number, ConnectionState>();
  private last = 0;
  /** Registry references of the metatables. */
  private connectionMetatable = 0;
  private bufferMetatable = 0;

  constructor(
    private readonly stack: Stack,
    private readonly L: number,
  ) {}

  /**
   * Sets the method tables (registry references) for connections and buffers. Must be called before the first callback.
   */
  setMethods(connectionMetatable: number, bufferMetatable: number): void {
    this.connectionMetatable = this.createMetatable(connectionMetatable, 'connection');
    this.bufferMetatable = this.createMetatable(bufferMetatable, 'buf');
  }

  /** Creates a protected metatable that exposes only the methods. */
  private createMetatable(methods: number, name: string): number {
    const { L, stack } = this;
    stack.createTable(L, 0, 3);
    stack.pushRef(L, methods);
    stack.setField(L, '__index');
    stack.pushBoolean(L, 0);
    stack.setField(L, '__metatable');
    stack.pushText(L, name);
    stack.setField(L, '__name');
    return stack.ref(L);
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

  /** Sends a text message to every connection that subscribed to the channel with positions. */
  notify(channel: string, text: Uint8Array): void {
    for (const { connection } of this.states.values())
      if (connection.isOpen && connection.usesPublishHook(channel)) connection.sendGapNotice(channel, text);
  }

  /** Releases a connection after its last callback. */
  drop(state: ConnectionState): void {
    this.states.delete(state.handle);
    // A timer can retain the state, and no budget counts its unprocessed input anymore.
    state.framing?.clear();
    if (state.ref !== 0n) this.stack.unref(this.L, Number(state.ref));
    if (state.bufferRef !== 0n) this.stack.unref(this.L, Number(state.bufferRef));
    state.ref = 0n;
    state.bufferRef = 0n;
  }

  wakeAll(): void {
    for (const state of this.states.values()) state.wakeAll();
  }

  closeAtExpiry(): void {
    for (const state of this.states.values()) state.closeAtExpiry();
  }

  /** Makes the guests reconnect, so that a changed policy applies to them. They have no token that could expire. */
  closeGuests(): void {
    const guests = [...this.states.values()].filter(({ login }) => login === 'guest');
    forEachBatched(guests, (guest) => guest.close(...GUEST_ACCESS_ENDED), undefined, CLOSES_PER_BATCH);
  }

  push(L: number, state: ConnectionState): void {
    const { stack } = this;
    const { lua } = stack;
    if (state.ref !== 0n) {
      lua.lua_rawgeti(L, REGISTRY, state.ref);
      return;
    }
    const userdata = lua.lua_newuserdatauv(L, USERDATA_BYTES, VALUES);
    stack.setInt32At(userdata, CONNECTION_MARK);
    stack.setInt32At(userdata + 4, state.handle);
    stack.pushText(L, state.connection.id);
    lua.lua_setiuservalue(L, -2, ID_VALUE);
    stack.pushText(L, state.connection.remoteAddress);
    lua.lua_setiuservalue(L, -2, ADDRESS_VALUE);
    stack.pushRef(L, this.connectionMetatable);
    lua.lua_setmetatable(L, -2);
    stack.pushValue(L, -1);
    state.ref = BigInt(stack.ref(L));
  }

  /** Pushes the connection's `buf`. */
  pushBuffer(L: number, state: ConnectionState): void {
    const { stack } = this;
    if (state.bufferRef !== 0n) {
      stack.lua.lua_rawgeti(L, REGISTRY, state.bufferRef);
      return;
    }
    const userdata = stack.lua.lua_newuserdatauv(L, USERDATA_BYTES, 0);
    stack.setInt32At(userdata, BUFFER_MARK);
    stack.setInt32At(userdata + 4, state.handle);
    stack.pushRef(L, this.bufferMetatable);
    stack.lua.lua_setmetatable(L, -2);
    stack.pushValue(L, -1);
    state.bufferRef = BigInt(stack.ref(L));
  }

  /** Returns the connection whose `buf` is the first argument, or undefined if it has been released. */
  bufferAt(L: number): ConnectionState | undefined {
    return this.states.get(this.handleAt(L, BUFFER_MARK, 'buf:method(…)'));
  }

  /**
   * Returns the connection that is the first argument, or undefined if it has been released. Raises an error for other
   * values.
   */
  at(L: number): ConnectionState | undefined {
    return this.states.get(this.handleAt(L, CONNECTION_MARK, 'conn:method(…)'));
  }

  /**
   * Like `at`, for operations that need an open connection. Accepts the client early if on_handshake is still running.
   */
  openAt(L: number): ConnectionState | undefined {
    const state = this.at(L);
    state?.acceptEarly?.();
    return state;
  }

  /** Pushes the client ID of the connection that is the first argument. */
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
    // A light userdata is one of our constants and must not be dereferenced.
    const userdata = stack.lua.lua_touserdata(L, 1);
    if (userdata > LARGEST_CONSTANT && stack.int32At(userdata) === mark) return stack.int32At(userdata + 4);
    throw new ScriptError(`call it with a colon: ${usage}`);
  }
}
