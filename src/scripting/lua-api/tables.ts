/** Small tables between the Lua stack and JavaScript, for options and results. Text here has one character per byte (latin1). */
import { isUtf8 } from 'node:buffer';
import { nearest } from '../../config/errors.js';
import { LUA_TYPE, ScriptError, type Stack } from '../vm/stack.js';

/** What a result table may hold; a Map becomes a table, an array a list. */
export type TableValue =
  | string
  | boolean
  | number
  | bigint
  | Buffer
  | ReadonlyMap<string | number | bigint, TableValue>
  | TableValue[];

/** Pushes a value: strings as bytes, bigints as integers, numbers as floats (but as integers where they are keys). */
export function pushTable(stack: Stack, L: number, value: TableValue): void {
  if (typeof value === 'string') return stack.pushBytes(L, Buffer.from(value, 'latin1'));
  if (typeof value === 'boolean') return stack.pushBoolean(L, value ? 1 : 0);
  if (Buffer.isBuffer(value)) return stack.pushBytes(L, value);
  if (typeof value === 'bigint') return stack.pushInteger(L, value);
  if (typeof value === 'number') return stack.pushNumber(L, value);
  if (stack.checkStack(L, 4) === 0) throw new ScriptError('no Lua stack left');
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
 * Reads options from the table at `at`; nil there is a table without options. `where` names the function in errors.
 * A name that is not asked for is a mistake in the script: with `isuer` for `issuer`, anybody's tokens would be right.
 */
export class Options {
  private readonly present: boolean;

  constructor(
    private readonly stack: Stack,
    private readonly L: number,
    private readonly at: number,
    private readonly where: string,
  ) {
    this.present = !stack.isNil(L, at);
    if (this.present && stack.type(L, at) !== LUA_TYPE.table) throw this.wrong(`argument #${at}`, 'a table', at);
  }

  /** Raises where the table has another name than these. */
  only(...known: string[]): this {
    const problem = this.unknown(known);
    if (problem !== null) throw new ScriptError(problem);
    return this;
  }

  /** What is wrong with the first name in the table that is none of these; null when there is none. */
  unknown(known: readonly string[]): string | null {
    if (!this.present) return null;
    const { stack, L } = this;
    const top = stack.getTop(L);
    let name: string | undefined;
    stack.pushNil(L);
    while (name === undefined && stack.next(L, this.at) !== 0) {
      stack.setTop(L, top + 1);
      const key = stack.describe(L, top + 1);
      if (!known.includes(key)) name = key;
    }
    stack.setTop(L, top);
    if (name === undefined) return null;
    const near = nearest(name, known);
    return `${this.where}: there is no option "${name}"; ${near ? `did you mean "${near}"?` : `known: ${known.join(', ')}`}`;
  }

  /** A string or number as bytes. */
  text(key: string): string | undefined {
    return this.read(key, (at) => this.textAt(at, key, 'a string'));
  }

  /** The same as text; raises where it is not UTF-8. */
  utf8(key: string): string | undefined {
    return this.read(key, (at) => {
      const bytes = Buffer.from(this.textAt(at, key, 'a string'), 'latin1');
      if (!isUtf8(bytes)) throw new ScriptError(`${this.where}: ${key} must be UTF-8`);
      return bytes.toString();
    });
  }

  number(key: string): number | undefined {
    return this.read(key, (at) => {
      if (this.stack.type(this.L, at) !== LUA_TYPE.number) throw this.wrong(key, 'a number', at);
      return this.stack.toNumber(this.L, at);
    });
  }

  flag(key: string): boolean | undefined {
    return this.read(key, (at) => {
      if (this.stack.type(this.L, at) !== LUA_TYPE.boolean) throw this.wrong(key, 'true or false', at);
      return this.stack.toBoolean(this.L, at) === 1;
    });
  }

  /** A string, or a list of strings. */
  texts(key: string): string[] | undefined {
    return this.read(key, (at) => {
      if (this.stack.type(this.L, at) !== LUA_TYPE.table)
        return [this.textAt(at, key, 'a string or a list of strings')];
      return [...this.entries(at, key).values()];
    });
  }

  /** A table of strings. */
  map(key: string): Map<string, string> | undefined {
    return this.read(key, (at) => {
      if (this.stack.type(this.L, at) !== LUA_TYPE.table) throw this.wrong(key, 'a table', at);
      return this.entries(at, key);
    });
  }

  /** Whether the value of a key is a table. */
  isTable(key: string): boolean {
    return this.read(key, (at) => this.stack.type(this.L, at) === LUA_TYPE.table) ?? false;
  }

  private read<T>(key: string, use: (at: number) => T): T | undefined {
    if (!this.present) return undefined;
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
      // A copy of the key, since turning a number into text in place would confuse `next`.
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
    if (type !== LUA_TYPE.string && type !== LUA_TYPE.number) throw this.wrong(key, expected, at);
    return stack.checkBytes(L, at).toString('latin1');
  }

  private wrong(what: string, expected: string, at: number): ScriptError {
    const found = this.stack.typeName(this.stack.type(this.L, at));
    return new ScriptError(`${this.where}: ${what} must be ${expected}, not ${found}`);
  }
}
