/**
 * A question of a door to its script: a call of a global function (`on_subscribe` …) with plain values, and what came back. Strings
 * are bytes both ways.
 */

import type { HandshakeRequest } from '../core/connection.js';
import { pushHeaders } from './handshake.js';
import { JsonEncoder } from './lua-api/json-encode.js';
import { LUA_TYPE, type Stack } from './vm/stack.js';
import { pushJson } from './vm/values.js';

export interface HookCall {
  /** Name of the function; ask for one that the script defines. */
  readonly name: string;
  /** What JSON.parse and parseExact give, and Uint8Array for strings of any bytes. */
  readonly args: readonly unknown[];
  /** Become `headers` of the last argument, which is an object then. */
  readonly headers?: HandshakeRequest['headers'];
  /** A table comes back as one JSON text; otherwise as its fields, of which tables are JSON texts. */
  readonly whole?: boolean;
  /** Starts the function without waiting for the connection's other callbacks. The caller must await it before it reports the close. */
  readonly concurrent?: boolean;
  /** Called once, perhaps at once. Null: the function failed, and the log says why. */
  done(answers: readonly Answer[] | null): void;
}

export type PlainAnswer = null | boolean | number | Buffer;
export type Answer = PlainAnswer | ReadonlyMap<string, PlainAnswer>;

/** Pushes name and arguments; returns how many values that were. */
export function pushQuestion(stack: Stack, L: number, { name, args, headers }: HookCall): number {
  stack.pushText(L, name);
  for (const arg of args) pushJson(stack, L, arg);
  if (headers !== undefined) {
    pushHeaders(stack, L, headers);
    stack.setField(L, 'headers');
  }
  return args.length + 1;
}

export class HookResultReader {
  private readonly encoder: JsonEncoder;

  constructor(private readonly stack: Stack) {
    this.encoder = new JsonEncoder(stack);
  }

  /** The topmost values; a text says what cannot be read. */
  read(L: number, results: number, { name, whole = false }: HookCall): Answer[] | string {
    const first = this.stack.getTop(L) - results + 1;
    const answers: Answer[] = [];
    try {
      for (let at = first; at < first + results; at++) {
        const isTable = this.stack.type(L, at) === LUA_TYPE.table;
        answers.push(isTable && !whole ? this.fields(L, at) : this.plain(L, at));
      }
      return answers;
    } catch (problem) {
      if (problem instanceof Unreadable) return `${name} returned what cannot be sent: ${problem.text}`;
      throw problem;
    }
  }

  private plain(L: number, at: number): PlainAnswer {
    const { stack } = this;
    const type = stack.type(L, at);
    if (type <= LUA_TYPE.nil || stack.isNull(L, at)) return null;
    if (type === LUA_TYPE.boolean) return stack.toBoolean(L, at) === 1;
    if (type === LUA_TYPE.number) {
      const number = stack.toNumber(L, at);
      // A long id, whose digits a number of JavaScript would not keep.
      return stack.isInteger(L, at) === 0 || Number.isSafeInteger(number) ? number : Buffer.from(stack.describe(L, at));
    }
    if (type === LUA_TYPE.string) return stack.copyBytes(L, at);
    stack.pushValue(L, at);
    const problem = this.encoder.encode(L);
    stack.setTop(L, -2);
    if (problem !== null) throw new Unreadable(problem);
    return Buffer.from(this.encoder.out.subarray(0, this.encoder.length));
  }

  private fields(L: number, at: number): ReadonlyMap<string, PlainAnswer> {
    const { stack } = this;
    const found = new Map<string, PlainAnswer>();
    stack.checkStack(L, 4);
    stack.pushNil(L);
    while (stack.next(L, at) !== 0) {
      const top = stack.getTop(L);
      if (stack.type(L, top - 1) === LUA_TYPE.string) found.set(stack.checkText(L, top - 1), this.plain(L, top));
      stack.setTop(L, top - 1);
    }
    return found;
  }
}

class Unreadable {
  constructor(readonly text: string) {}
}
