/**
 * What happens to a connection as callbacks of its script: pushes the arguments, starts the coroutine, looks at the outcome. An error
 * is logged with its traceback, counted, and closes nothing; except in on_handshake, which has to say yes.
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

/** What is left of a callback when it has ended, or could not begin; results are on L when there is no error. */
type Rest = Pick<Thread<ConnectionState>, 'owner' | 'name' | 'L'>;
/** What comes after a callback. Its error has been reported. */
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

/** Fits WebSocketScript and SocketScript of gateway/handlers.ts. */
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

  /** Whether the script has a global function of that name now. */
  defines(name: string): boolean {
    return this.parts.reloader.running.defines(name);
  }

  // ── websocket servers ──

  handshake(connection: ScriptConnection, request: HandshakeRequest, done: (verdict: HandshakeDecision) => void): void {
    const state = this.parts.connections.add(connection);
    if (!this.defines('on_handshake')) return done({ accept: true });
    /** Set when it is let in before on_handshake has ended; true where it had gone by then. */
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

  /** A client asks for server-sent events of these channels; refused unless `on_sse` says yes. */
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
    done({ accept: false, status: 404, body: 'The script of this server has no on_sse.\n' });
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

  // ── socket servers ──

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

  /** The client has finished sending: when all of it is handled, its connection is closed. */
  ended(connection: ScriptConnection): void {
    this.order.add(connection.scriptState as ConnectionState, { kind: 'ended' });
  }

  /** Whether one more of the packets, or of a door's commands, that came together may be handled in this turn. */
  mayGoOn(connection: ScriptConnection): boolean {
    return this.order.mayGoOn(connection.scriptState as ConnectionState);
  }

  encode(connection: ScriptConnection, data: Uint8Array): Uint8Array | null {
    return this.presentation.encode(connection.scriptState as ConnectionState, data);
  }

  // ── clients of doors ──

  /** From here on the script may be asked about it; no callback is called for it by itself. */
  begin(connection: ScriptConnection): void {
    this.parts.connections.add(connection).farewell = null;
  }
  /** It is in: `on_disconnect` will be told of its end, also where that has come already. */
  letIn(connection: ScriptConnection): void {
    (connection.scriptState as ConnectionState).farewell = 'on_disconnect';
  }

  /** Calls a function of the script in the connection's turn. */
  ask(connection: ScriptConnection, question: HookCall): void {
    const state = connection.scriptState as ConnectionState;
    if (question.concurrent) this.parts.scheduler.later(() => this.runQuestion(state, question));
    else if (this.order.free(state)) this.runQuestion(state, question);
    else this.order.add(state, { kind: 'question', question });
  }

  private runQuestion(state: ConnectionState, question: HookCall): void {
    if (!question.concurrent) state.busy = true;
    const after: After = (rest, { results, error }) => {
      const answers = error === null ? this.answers.read(rest.L, results, question) : null;
      if (typeof answers === 'string') this.report(rest, answers);
      // First, since the client's end may be next.
      question.done(typeof answers === 'string' ? null : answers);
      if (!question.concurrent) this.order.ended(state);
    };
    this.start(state, 'question', after, (L) => pushQuestion(this.parts.vm.stack, L, question), true, question.name);
  }

  // ── all ──

  /** What subscribers that asked for positions get in the place of a message (`on_publish`); null when the script failed. */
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
   * Messages of a channel may have been missed (null: of all): `on_gap`. `isFinal`: they cannot be had any more, and who follows the
   * channel's positions gets what it returns.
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
   * Somebody came to that channel or went: `on_presence`. `done` is called when it has ended, however it did, and at once where there is
   * none.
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

  /** Calls one of the functions of lua/context.lua for a connection; it does not wait for the connection's turn. */
  protected context(connection: ScriptConnection, ref: number, args: readonly unknown[], done: ContextDone): void {
    const { vm, scheduler, connections } = this.parts;
    const state = connection.scriptState as ConnectionState;
    const after: After = (rest, outcome) => {
      if (outcome === NO_MEMORY) done(NO_MEMORY.error);
      else if (outcome.error !== null) done('its script failed, see the log');
      else done(outcome.results > 0 ? vm.stack.checkText(rest.L, 1) : null);
    };
    const push = (L: number): number => {
      connections.push(L, state);
      for (const arg of args) pushJson(vm.stack, L, arg);
      return args.length + 1;
    };
    scheduler.later(() => this.call(state, 'set_context', BigInt(ref), after, push));
  }

  /** Runs the function of a timer. */
  timer(ref: number): void {
    const nothing = (): number => 0;
    this.parts.scheduler.later(() => this.call(null, 'timer', BigInt(ref), nothing, nothing));
  }

  // ── starting and ending ──

  private runPending(state: ConnectionState, pending: QueuedEvent): void {
    if (pending.kind === 'message') this.runMessage(state, pending.payload, pending.binary);
    else if (pending.kind === 'bytes') this.runFrames(state);
    else if (pending.kind === 'ended') state.connection.close();
    else if (pending.kind === 'question') this.runQuestion(state, pending.question);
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

  /** The hot path: no closure, no object for a message whose turn it is. */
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

  /** The next callback of the same connection may begin. */
  private readonly goOn = ({ owner }: Rest): void => this.order.ended(owner as ConnectionState);

  private runFrames(state: ConnectionState): void {
    state.busy = true;
    state.inInput = false;
    this.start(state, 'frame', this.framed, (L) => {
      this.parts.connections.pushBuffer(L, state);
      return 1;
    });
  }

  /** A round of packets has ended: with an error of one packet the next ones go on, with one of protocol_input it waits for more. */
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

  /** Calls the running version's entry, with what `push` pushes. */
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

  /** The same for any function, by its reference in the registry. */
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

  /** A client that the script let in and that had gone by then was there for the script. */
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

const NO_MEMORY: Outcome = { results: 0, error: 'not enough memory (lua.memoryLimitMb) to begin the callback' };
