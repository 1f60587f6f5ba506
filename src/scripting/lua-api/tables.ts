/**
 * Converts small option and result tables between Lua and JavaScript. Strings here have one character per byte
 * (latin1).
 */
import { isUtf8 } from 'node:buffer';
import { nearest } from '../../config/errors.js';
import { LUA_TYPE, ScriptError, type Stack } from '../vm/stack.js';

/** A value in a result table. A Map becomes a table, and an array becomes a list. */
export type TableValue =
  string | boolean | number | bigint | Buffer | ReadonlyMap<string | number | bigint, TableValue> | TableValue[];

/** Pushes a value: strings as bytes, bigints as integers, and numbers as floats unless they are keys. */
export function pushTable(stack: Stack, L: number, value: TableValue): void {
  if (typeof value === 'string') return stack.pushBytes(L, Buffer.from(value, 'latin1'));
  if (typeof value === 'boolean') return stack.pushBoolean(L, value ? 1 : 0);
  if (Buffer.isBuffer(value)) return stack.pushBytes(L, value);
  if (typeof value === 'bigint') return stack.pushInteger(L, value);
  if (typeof value === 'number') return stack.pushNumber(L, value);
  if (stack.checkStack(L, 4) === 0) throw new ScriptError('Lua stack exhausted');
  if (Array.isArray(value)) {
    stack.createList(L, value.length);
    for (let i = 0; i < value.length; i++) {
      pushTable(stack, L, value[i]!);
      stack.rawSetI(L, -2, BigInt(i + 1));
    }
    return;
  }
  stack.createTable(L, 0, value.size);
  for (const [key, inner] of value) {
    if (typeof key === 'number') stack.pushCount(L, key);
    else pushTable(stack, L, key);
    pushTable(stack, L, inner);
    stack.rawSet(L, -3);
  }
}

/**
 * Reads options from the table at index `at`, where nil means no options. `where` names the function in errors. Unknown
 * names should be rejected with `only`, because a typo such as `isuer` would silently disable a check.
 */
export class Options {
  private readonly present: boolean;
  /** The table's keys, once `unknown` has listed them. Reading an absent option then needs no call into Lua. */
  private keys: readonly string[] | null = null;

  constructor(
    private readonly stack: Stack,
    private readonly L: number,
    private readonly at: number,
    private readonly where: string,
  ) {
    this.present = !stack.isNil(L, at);
    if (this.present && stack.type(L, at) !== LUA_TYPE.table) throw this.typeError(`argument #${at}`, 'a table', at);
  }

  /** Raises an error if the table has any other key. */
  only(...known: string[]): this {
    const problem = this.unknown(known);
    if (problem !== null) throw new ScriptError(problem);
    return this;
  }

  /** Returns an error message for the first unknown key, or null. */
  unknown(known: readonly string[]): string | null {
    if (!this.present) return null;
    const { stack, L } = this;
    const top = stack.getTop(L);
    const keys: string[] = [];
    let name: string | undefined;
    stack.pushNil(L);
    while (name === undefined && stack.next(L, this.at) !== 0) {
      stack.setTop(L, top + 1);
      const key = stack.describe(L, top + 1);
      if (known.includes(key)) keys.push(key);
      else name = key;
    }
    stack.setTop(L, top);
    if (name === undefined) {
      this.keys = keys;
      return null;
    }
    const near = nearest(name, known);
    return `${this.where}: unknown option "${name}"; ${near ? `did you mean "${near}"?` : `known: ${known.join(', ')}`}`;
  }

  /** Works like `unknown` for the table in the option `key`. */
  unknownIn(key: string, known: readonly string[]): string | null {
    return this.read(key, (at) => new Options(this.stack, this.L, at, `${this.where}: ${key}`).unknown(known)) ?? null;
  }

  /** Reads a string or number as latin1 text. */
  text(key: string): string | undefined {
    return this.read(key, (at) => this.textAt(at, key, 'a string'));
  }

  /** Reads a string and raises an error if it is not valid UTF-8. */
  utf8(key: string): string | undefined {
    return this.read(key, (at) => {
      const bytes = Buffer.from(this.textAt(at, key, 'a string'), 'latin1');
      if (!isUtf8(bytes)) throw new ScriptError(`${this.where}: ${key} must be UTF-8`);
      return bytes.toString();
    });
  }

  number(key: string): number | undefined {
    return this.read(key, (at) => {
      if (this.stack.type(this.L, at) !== LUA_TYPE.number) throw this.typeError(key, 'a number', at);
      return this.stack.toNumber(this.L, at);
    });
  }

  flag(key: string): boolean | undefined {
    return this.read(key, (at) => {
      if (this.stack.type(this.L, at) !== LUA_TYPE.boolean) throw this.typeError(key, 'true or false', at);
      return this.stack.toBoolean(this.L, at) === 1;
    });
  }

  /** Reads a string or a list of strings. */
  texts(key: string): string[] | undefined {
    return this.read(key, (at) => {
      if (this.stack.type(this.L, at) !== LUA_TYPE.table)
        return [this.textAt(at, key, 'a string or a list of strings')];
      return [...this.entries(at, key).values()];
    });
  }

  /** Reads a table of strings. */
  map(key: string): Map<string, string> | undefined {
    return this.read(key, (at) => {
      if (this.stack.type(this.L, at) !== LUA_TYPE.table) throw this.typeError(key, 'a table', at);
      return this.entries(at, key);
    });
  }

  /** Returns true if the key's value is a table. */
  isTable(key: string): boolean {
    return this.read(key, (at) => this.stack.type(this.L, at) === LUA_TYPE.table) ?? false;
  }

  private read<T>(key: string, use: (at: number) => T): T | undefined {
    if (!this.present || this.keys?.includes(key) === false) return undefined;
    const { stack, L } = this;
    const top = stack.getTop(L);
    const value = stack.getField(L, this.at, key) <= LUA_TYPE.nil ? undefined : use(top + 1);
    stack.setTop(L, top);
    return value;
  }

  private entries(at: number, key: string): Map<string, string> {
    const { stack, L } = this;
    const found = new Map<string, string>();
    stack.pushNil(L);
    while (stack.next(L, at) !== 0) {
      const top = stack.getTop(L);
      // Copy the key, because converting a number to a string in place would break `next`.
      stack.pushValue(L, top - 1);
      const name = this.textAt(top + 1, key, 'a table of strings');
      found.set(name, this.textAt(top, `${key}.${name}`, 'a string'));
      stack.setTop(L, top - 1);
    }
    return found;
  }

  private textAt(at: number, key: string, expected: string): string {
    const { stack, L } = this;
    const type = stack.type(L, at);
    if (type !== LUA_TYPE.string && type !== LUA_TYPE.number) throw this.typeError(key, expected, at);
    return stack.checkBytes(L, at).toString('latin1');
  }

  private typeError(what: string, expected: string, at: number): ScriptError {
    const found = this.stack.typeName(this.stack.type(this.L, at));
    return new ScriptError(`${this.where}: ${what} must be ${expected}, not ${found}`);
  }
}
