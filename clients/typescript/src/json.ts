/** Serializes JSON, and refuses the values that `JSON.stringify` would silently replace with `{}` or `null`. */
import { typeName } from './encoding.js';

const FAITHFUL_TYPES = new Set(['Object', 'Array', 'String', 'Number', 'Boolean']);

export function toJson(value: object): string {
  return JSON.stringify(value, check);
}

/** `value` is the result of `toJSON` if the original has that method. */
function check(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const problem = value === null && typeName(this[key]) === 'Date' ? 'an invalid Date' : describeLoss(value, this);
  if (problem === null) return value;
  const place = Array.isArray(this) ? `item ${key} of an array` : `"${key}"`;
  throw new TypeError(
    `${place} is ${problem}, which JSON cannot represent; convert it, or send a Uint8Array as the whole payload`,
  );
}

function describeLoss(value: unknown, parent: object): string | null {
  if (typeof value === 'number') return Number.isFinite(value) ? null : String(value);
  if (typeof value === 'bigint' || typeof value === 'symbol') return `a ${typeof value}`;
  // The methods of an object are not part of its data.
  if (typeof value === 'function') return Array.isArray(parent) ? 'a function' : null;
  if (typeof value !== 'object' || value === null) return null;
  const type = typeName(value);
  if (FAITHFUL_TYPES.has(type)) return null;
  // Classes such as Blob, Map and Promise keep their content outside their properties.
  const isLost = type === 'Error' || ArrayBuffer.isView(value) || Object.keys(value).length === 0;
  return isLost ? `of type ${type}` : null;
}
