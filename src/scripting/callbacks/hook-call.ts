/**
 * Calls from a protocol adapter to a script hook such as `on_subscribe`, with plain values as arguments and results.
 * Strings are bytes in both directions.
 */

import type { HandshakeRequest } from '../../core/clients/connection.js';
import { JsonEncoder } from '../lua-api/data/json-encode.js';
import { LUA_TYPE, type Stack } from '../vm/stack.js';
import { pushJson } from '../vm/values.js';
import { pushHeaders } from './handshake.js';
import { isPlainField } from './result-fields.js';

export interface HookCall {
  /** The name of a global function that the script defines. */
  readonly name: string;
  /** Parsed JSON values, or a Uint8Array for a binary string. */
  readonly args: readonly unknown[];
  /** Added as the `headers` field of the last argument, which must be an object. */
  readonly headers?: HandshakeRequest['headers'];
  /**
   * If true, a returned table is encoded as one JSON text. Otherwise it becomes a map of its fields, with nested tables
   * as JSON.
   */
  readonly rawResult?: boolean;
  /**
   * If true, the hook starts without waiting for the connection's other callbacks. The caller must wait for the hook to
   * finish before it reports that the connection has closed.
   */
  readonly concurrent?: boolean;
  /**
   * Receives the hook's results, or null if the hook failed and the error was logged. Called once, possibly
   * synchronously.
   */
  done(values: readonly HookResult[] | null): void;
}

export type PlainValue = null | boolean | number | Buffer;
export type HookResult = PlainValue | ReadonlyMap<string, PlainValue>;

/** Pushes the hook's name and arguments, and returns the number of values pushed. */
export function pushHookCall(stack: Stack, L: number, { name, args, headers }: HookCall): number {
  stack.pushText(L, name);
  for (const arg of args) pushJson(stack, L, arg);
  if (headers !== undefined) {
    pushHeaders(stack, L, headers);
    stack.setField(L, 'headers');
  }
  return args.length + 1;
}

export class HookResultReader {
  /** True if the last result may have ignored fields. Most results have none, and need not be traversed again. */
  needsFieldCheck = false;
  private readonly encoder: JsonEncoder;

  constructor(private readonly stack: Stack) {
    this.encoder = new JsonEncoder(stack);
  }

  /** Converts the top `results` values, or returns an error message if one cannot be converted. */
  read(L: number, results: number, { name, rawResult = false }: HookCall): HookResult[] | string {
    const first = this.stack.getTop(L) - results + 1;
    const values: HookResult[] = [];
    this.needsFieldCheck = false;
    try {
      for (let at = first; at < first + results; at++) {
        const isTable = this.stack.type(L, at) === LUA_TYPE.table;
        values.push(isTable && !rawResult ? this.fields(L, at, name) : this.plain(L, at));
      }
      return values;
    } catch (problem) {
      if (problem instanceof ConversionError) return `${name} returned a value that cannot be sent: ${problem.text}`;
      throw problem;
    }
  }

  private plain(L: number, at: number): PlainValue {
    const { stack } = this;
    const type = stack.type(L, at);
    if (type <= LUA_TYPE.nil || stack.isNull(L, at)) return null;
    if (type === LUA_TYPE.boolean) return stack.toBoolean(L, at) === 1;
    if (type === LUA_TYPE.number) {
      const number = stack.toNumber(L, at);
      // An integer beyond 2^53, such as a long ID, is returned as text to keep its digits.
      return stack.isInteger(L, at) === 0 || Number.isSafeInteger(number) ? number : Buffer.from(stack.describe(L, at));
    }
    if (type === LUA_TYPE.string) return stack.copyBytes(L, at);
    stack.pushValue(L, at);
    const problem = this.encoder.encode(L);
    stack.setTop(L, -2);
    if (problem !== null) throw new ConversionError(problem);
    return Buffer.from(this.encoder.out.subarray(0, this.encoder.length));
  }

  private fields(L: number, at: number, callback: string): ReadonlyMap<string, PlainValue> {
    const { stack } = this;
    const found = new Map<string, PlainValue>();
    stack.checkStack(L, 4);
    stack.pushNil(L);
    while (stack.next(L, at) !== 0) {
      const top = stack.getTop(L);
      const name = stack.type(L, top - 1) === LUA_TYPE.string ? stack.checkText(L, top - 1) : null;
      if (name !== null) found.set(name, this.plain(L, top));
      this.needsFieldCheck ||= name === null || !isPlainField(callback, name, stack.type(L, top));
      stack.setTop(L, top - 1);
    }
    return found;
  }
}

class ConversionError {
  constructor(readonly text: string) {}
}
