/**
 * Turns connection events into script callbacks: pushes the arguments, starts the coroutine and handles the outcome. An
 * error is counted and logged with its traceback. It does not close the connection, except that an error in
 * on_handshake rejects the client.
 */
import type { HandshakeRequest } from '../core/connection.js';
import type { Message } from '../core/message.js';
import { CallbackQueue } from './callback-queue.js';
import type { ConnectionState, Connections, QueuedEvent } from './connection-state.js';
import { Framing } from './framing.js';
import { type HandshakeDecision, pushUpgrade, REFUSED_BY_ERROR, readVerdict } from './handshake.js';
import { type HookCall, HookResultReader, pushQuestion } from './hook-call.js';
import type { ScriptConnection, ScriptHost } from './host.js';
import { OutboundHooks } from './outbound-hooks.js';
import type { Reloader } from './reloader.js';
import type { Outcome, Scheduler, Thread } from './scheduler.js';
import type { ScriptErrors } from './script-errors.js';
import type { ScriptOptions } from './script-options.js';
import { CALLBACK_NAMES, type EntryName } from './script-version.js';
import { tookNothing } from './tcp-buffer.js';
import { REGISTRY } from './vm/stack.js';
import { pushJson } from './vm/values.js';
import type { Vm } from './vm/vm.js';

/** A callback that has finished or failed to start. If there was no error, its results are on the stack of `L`. */
type Rest = Pick<Thread<ConnectionState>, 'owner' | 'name' | 'L'>;
/** Runs after a callback has finished and its error, if any, has been reported. */
type After = (rest: Rest, outcome: Outcome) => void;

export interface CallbackParts {
  readonly vm: Vm;
  readonly scheduler: Scheduler<ConnectionState>;
  readonly connections: Connections;
  readonly host: ScriptHost;
  readonly options: ScriptOptions;
  readonly reloader: Reloader;
  readonly errors: ScriptErrors;
}

export type ContextDone = (problem: string | null) => void;

/** Implements the script interfaces that the WebSocket and TCP listeners call. */
export class Callbacks {
  private readonly order: CallbackQueue;
  private readonly presentation: OutboundHooks;
  private readonly answers: HookResultReader;

  constructor(protected readonly parts: CallbackParts) {
    this.answers = new HookResultReader(parts.vm.stack);
    this.order = new CallbackQueue(parts.scheduler, parts.options, parts.host, (state, pending) =>
      this.runPending(state, pending),
    );
    this.presentation = new OutboundHooks({
      vm: parts.vm,
      defines: (name) => this.defines(name),
      run: (state, entry, after, push) => this.start(state, entry, after, push, false),
      failed: (entry, error) => this.report({ owner: null, name: CALLBACK_NAMES[entry] }, error),
    });
  }

  /** Returns true if the running version defines a global function with this name. */
  defines(name: string): boolean {
    return this.parts.reloader.running.defines(name);
  }

  // WebSocket listeners.

  handshake(connection: ScriptConnection, request: HandshakeRequest, done: (verdict: HandshakeDecision) => void): void {
    const state = this.parts.connections.add(connection);
    if (!this.defines('on_handshake')) return done({ accept: true });
    /**
     * Null unless the client was accepted before on_handshake finished. True if it had already disconnected at that
     * point.
     */
    let isGone: boolean | null = null;
    state.letIn = () => {
      state.letIn = null;
      done({ accept: true });
      isGone = !connection.isOpen && !connection.isEnding;
    };
    this.judge(state, request, undefined, (verdict) => {
      state.letIn = null;
      if (isGone === null) return this.decide(state, verdict, done);
      if (!verdict.accept) state.refuse(1008, 'refused by on_handshake');
      this.order.ended(state);
      if (isGone) this.forgetUnopened(state, verdict.accept);
    });
  }

  /** Authorizes a server-sent events request. The request is rejected unless `on_sse` accepts it. */
  events(
    connection: ScriptConnection,
    request: HandshakeRequest,
    channels: readonly string[],
    done: (verdict: HandshakeDecision) => void,
  ): void {
    const state = this.parts.connections.add(connection);
    if (this.defines('on_sse'))
      return this.judge(state, request, channels, (verdict) => this.decide(state, verdict, done));
    this.forgetUnopened(state);
    done({
      accept: false,
      status: 404,
      body: "Server-sent events are disabled: the listener's script does not define on_sse.\n",
    });
  }

  private judge(
    state: ConnectionState,
    request: HandshakeRequest,
    channels: readonly string[] | undefined,
    decide: (verdict: HandshakeDecision) => void,
  ): void {
    const { scheduler, vm } = this.parts;
    state.busy = true;
    const after: After = (rest, { results, error }) => {
      const verdict = error === null ? readVerdict(vm.stack, rest.L, results, request) : REFUSED_BY_ERROR;
      if (typeof verdict === 'string') this.report(rest, verdict);
      decide(typeof verdict === 'string' ? REFUSED_BY_ERROR : verdict);
    };
    const push = (L: number): number => {
      vm.stack.pushText(L, state.connection.id);
      pushUpgrade(vm.stack, L, request);
      pushJson(vm.stack, L, channels);
      return 4;
    };
    scheduler.later(() => this.start(state, channels === undefined ? 'handshake' : 'events', after, push));
  }

  private decide(state: ConnectionState, verdict: HandshakeDecision, done: (verdict: HandshakeDecision) => void): void {
    done(verdict);
    this.order.ended(state);
    if (!verdict.accept) this.forgetUnopened(state);
    else if (!state.connection.isOpen) setImmediate(() => state.connection.isOpen || this.forgetUnopened(state, true));
  }

  message(connection: ScriptConnection, data: Uint8Array, binary: boolean): void {
    const state = connection.scriptState as ConnectionState;
    if (this.order.free(state)) this.runMessage(state, data, binary);
    else this.order.add(state, { kind: 'message', payload: Buffer.from(data), binary });
  }

  // TCP listeners.

  connected(connection: ScriptConnection): void {
    const { connections, options, scheduler } = this.parts;
    const state = connections.add(connection);
    state.framing = new Framing(options.maxPayloadBytes);
    state.busy = true;
    scheduler.later(() =>
      this.start(state, 'connected', this.goOn, (L) => {
        this.parts.vm.stack.pushText(L, connection.id);
        return 1;
      }),
    );
  }

  received(connection: ScriptConnection, chunk: Uint8Array): void {
    const state = connection.scriptState as ConnectionState;
    state.framing?.append(chunk);
    if (this.order.free(state)) this.runFrames(state);
    else this.order.addBytes(state);
  }

  /** Handles the client's half-close. The connection is closed after all its input has been processed. */
  ended(connection: ScriptConnection): void {
    this.order.add(connection.scriptState as ConnectionState, { kind: 'ended' });
  }

  /**
   * Returns true if another packet or adapter command from the same read may be handled in this event-loop iteration.
   */
  mayGoOn(connection: ScriptConnection): boolean {
    return this.order.mayGoOn(connection.scriptState as ConnectionState);
  }

  encode(connection: ScriptConnection, data: Uint8Array): Uint8Array | null {
    return this.presentation.encode(connection.scriptState as ConnectionState, data);
  }

  // Protocol adapters.

  /** Registers an adapter's connection so that hooks can be called for it. No callback runs automatically. */
  begin(connection: ScriptConnection): void {
    this.parts.connections.add(connection).farewell = null;
  }
  /** Marks the client as accepted, so that `on_disconnect` runs when it closes, even if it has closed already. */
  letIn(connection: ScriptConnection): void {
    (connection.scriptState as ConnectionState).farewell = 'on_disconnect';
  }

  /** Calls a script function, in order with the connection's other callbacks unless the call is concurrent. */
  ask(connection: ScriptConnection, question: HookCall): void {
    const state = connection.scriptState as ConnectionState;
    if (question.concurrent) this.parts.scheduler.later(() => this.runQuestion(state, question));
    else if (this.order.free(state)) this.runQuestion(state, question);
    else this.order.add(state, { kind: 'hook', call: question });
  }

  private runQuestion(state: ConnectionState, question: HookCall): void {
    if (!question.concurrent) state.busy = true;
    const after: After = (rest, { results, error }) => {
      const answers = error === null ? this.answers.read(rest.L, results, question) : null;
      if (typeof answers === 'string') this.report(rest, answers);
      // Deliver the result first, because the next queued event may be the disconnect.
      question.done(typeof answers === 'string' ? null : answers);
      if (!question.concurrent) this.order.ended(state);
    };
    this.start(state, 'hook', after, (L) => pushQuestion(this.parts.vm.stack, L, question), true, question.name);
  }

  // All listeners.

  /**
   * Returns the message as `on_publish` formats it for subscribers that requested positions, or null if the script
   * failed.
   */
  publication(message: Message): Message | null {
    return this.presentation.publication(message);
  }

  closed(connection: ScriptConnection, error: string | null): void {
    const state = connection.scriptState as ConnectionState | null;
    if (state === null || state.closed) return;
    state.end();
    this.parts.host.unfinished?.forget(state);
    this.order.add(state, { kind: 'closed', error: error ?? state.refusal });
  }

  /**
   * Calls `on_gap` because messages on a channel (null: on any channel) may have been missed. If `isFinal`, they cannot
   * be recovered, and the callback's result is sent to the subscribers that requested positions.
   */
  gap(channel: string | null, isFinal: boolean): void {
    const { scheduler, vm, connections } = this.parts;
    scheduler.later(() => {
      if (!this.defines('on_gap')) return;
      const after: After = (rest, { results }) => {
        const notice = this.presentation.bytesAt(rest.L, results, 0);
        if (notice !== null && channel !== null && isFinal) connections.notify(channel, notice);
      };
      this.start(null, 'gap', after, (L) => vm.stack.pushTextOrNil(L, channel));
    });
  }

  /**
   * Calls `on_presence` for a join or leave. `done` runs when the callback finishes or fails, or immediately if it is
   * not defined.
   */
  presence(channel: string, event: object, done: () => void): void {
    const { scheduler, vm } = this.parts;
    scheduler.later(() => {
      if (!this.defines('on_presence')) return done();
      this.start(null, 'presence', done, (L) => {
        vm.stack.pushText(L, channel);
        pushJson(vm.stack, L, event);
        return 2;
      });
    });
  }

  /** Calls a function of lua/context.lua for a connection, bypassing the connection's callback queue. */
  protected context(connection: ScriptConnection, ref: number, args: readonly unknown[], done: ContextDone): void {
    const { vm, scheduler, connections } = this.parts;
    const state = connection.scriptState as ConnectionState;
    const after: After = (rest, outcome) => {
      if (outcome === NO_MEMORY) done(NO_MEMORY.error);
      else if (outcome.error !== null) done("the connection's script failed; see the log for details");
      else done(outcome.results > 0 ? vm.stack.checkText(rest.L, 1) : null);
    };
    const push = (L: number): number => {
      connections.push(L, state);
      for (const arg of args) pushJson(vm.stack, L, arg);
      return args.length + 1;
    };
    scheduler.later(() => this.call(state, 'set_context', BigInt(ref), after, push));
  }

  /** Runs a timer's function. */
  timer(ref: number): void {
    const nothing = (): number => 0;
    this.parts.scheduler.later(() => this.call(null, 'timer', BigInt(ref), nothing, nothing));
  }

  // Starting and finishing callbacks.

  private runPending(state: ConnectionState, pending: QueuedEvent): void {
    if (pending.kind === 'message') this.runMessage(state, pending.payload, pending.binary);
    else if (pending.kind === 'bytes') this.runFrames(state);
    else if (pending.kind === 'ended') state.connection.close();
    else if (pending.kind === 'hook') this.runQuestion(state, pending.call);
    else if (state.farewell === null) this.parts.connections.drop(state);
    else {
      const name = state.farewell;
      state.busy = true;
      const after = (): void => {
        this.order.ended(state);
        this.parts.connections.drop(state);
      };
      const push = (L: number): number => {
        const { stack } = this.parts.vm;
        stack.pushText(L, name);
        stack.pushText(L, state.connection.id);
        stack.pushTextOrNil(L, pending.error);
        return 3;
      };
      this.start(state, 'closed', after, push, true, name);
    }
  }

  /** This is the hot path, so it allocates no closure or object. */
  private runMessage(state: ConnectionState, data: Uint8Array, binary: boolean): void {
    const { vm, scheduler, reloader } = this.parts;
    const { stack } = vm;
    const thread = scheduler.take(state, 'on_message', this.handled);
    if (thread === null) return this.handled({ owner: state, name: 'on_message', L: 0 }, NO_MEMORY);
    state.busy = true;
    const sp = stack.lua.stackSave();
    try {
      stack.lua.lua_rawgeti(thread.L, REGISTRY, reloader.running.entries.message);
      stack.pushBytes(thread.L, data);
      stack.lua.lua_pushboolean(thread.L, binary ? 1 : 0);
    } catch (thrown) {
      vm.recover(sp, thrown);
      scheduler.discard(thread);
      return this.handled({ owner: state, name: 'on_message', L: 0 }, NO_MEMORY);
    }
    scheduler.start(thread, 2);
  }

  private readonly handled = (rest: Rest, { error }: Outcome): void => {
    if (error !== null) this.report(rest, error);
    this.goOn(rest);
  };

  /** Lets the connection's next callback start. */
  private readonly goOn = ({ owner }: Rest): void => this.order.ended(owner as ConnectionState);

  private runFrames(state: ConnectionState): void {
    state.busy = true;
    state.inInput = false;
    this.start(state, 'frame', this.framed, (L) => {
      this.parts.connections.pushBuffer(L, state);
      return 1;
    });
  }

  /**
   * Finishes a batch of packets. After an error in one packet, the remaining packets are still handled. After an error
   * in protocol_input, the connection waits for more bytes.
   */
  private readonly framed = ({ owner }: Rest, { error }: Outcome): void => {
    const state = owner as ConnectionState;
    if (error !== null) {
      if (state.inInput) tookNothing(state, this.parts.host);
      else if (state.framing !== null && state.framing.length > 0) state.more = true;
    }
    if (state.more) this.order.again(state);
    state.more = false;
    this.order.noteBytes(state);
    this.order.ended(state);
  };

  /** Calls an entry point of the running version with the arguments that `push` pushes. */
  private start(
    state: ConnectionState | null,
    entry: EntryName,
    after: After,
    push: (L: number) => number,
    mayWait = true,
    name: string = CALLBACK_NAMES[entry],
  ): void {
    this.call(state, name, this.parts.reloader.running.entries[entry], after, push, mayWait);
  }

  /** Calls any Lua function by its registry reference. */
  private call(
    state: ConnectionState | null,
    name: string,
    ref: bigint,
    after: After,
    push: (L: number) => number,
    mayWait = true,
  ): void {
    const { vm, scheduler } = this.parts;
    const ended: After = (rest, outcome) => {
      if (outcome.error !== null) this.report(rest, outcome.error);
      after(rest, outcome);
    };
    const thread = scheduler.take(state, name, ended);
    if (thread !== null) {
      thread.mayWait = mayWait;
      let args = 0;
      const pushed = vm.attempt(() => {
        vm.stack.lua.lua_rawgeti(thread.L, REGISTRY, ref);
        args = push(thread.L);
      });
      if (pushed) return scheduler.start(thread, args);
      scheduler.discard(thread);
    }
    ended({ owner: state, name, L: 0 }, NO_MEMORY);
  }

  /** Releases a connection that never opened. If the script had accepted it, on_close still runs. */
  private forgetUnopened(state: ConnectionState, wasLetIn = false): void {
    if (wasLetIn) return this.closed(state.connection, '1006 abnormal closure');
    if (state.closed) return;
    state.end();
    this.parts.connections.drop(state);
  }

  private report({ owner, name }: Pick<Rest, 'owner' | 'name'>, error: string): void {
    this.parts.errors.add(name, error, owner?.connection.id);
  }
}

const NO_MEMORY: Outcome = { results: 0, error: 'not enough memory (lua.memoryLimitMb) to start the callback' };
