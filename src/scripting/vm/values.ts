/** Converts JSON values to Lua values, for context values from the API and for hook arguments. */
import type { Stack } from './stack.js';

/**
 * Values nested deeper than this become null. Only token claims can exceed it, because presence `info` has the same
 * depth limit.
 */
const MAX_DEPTH = 1000;

/**
 * Pushes a parsed JSON value, with bytes as strings and integral numbers as integers. A top-level null is nil, and a
 * nested null depends on the dialect.
 */
export function pushJson(stack: Stack, L: number, value: unknown, depth = 0): void {
  stack.checkStack(L, 4);
  if (value === null || value === undefined || depth > MAX_DEPTH) {
    if (depth === 0) stack.pushNil(L);
    else stack.pushNull(L);
  } else if (typeof value === 'string') stack.pushText(L, value);
  else if (value instanceof Uint8Array) stack.pushBytes(L, value);
  else if (typeof value === 'boolean') stack.pushBoolean(L, value ? 1 : 0);
  else if (typeof value === 'number') {
    if (Number.isSafeInteger(value)) stack.pushCount(L, value);
    else stack.pushNumber(L, value);
  } else if (typeof value === 'bigint') {
    if (BigInt.asIntN(64, value) === value) stack.pushInteger(L, value);
    else stack.pushNumber(L, Number(value));
  } else if (Array.isArray(value)) {
    stack.createList(L, value.length);
    value.forEach((item, i) => {
      pushJson(stack, L, item, depth + 1);
      stack.rawSetI(L, -2, BigInt(i + 1));
    });
  } else {
    stack.createTable(L, 0, 8);
    for (const [key, item] of Object.entries(value as object)) {
      pushJson(stack, L, item, depth + 1);
      stack.setField(L, key);
    }
  }
}
