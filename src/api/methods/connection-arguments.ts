/** Validates the values that the API passes to a client connection. Each function returns a message, or null. */

/** Maximum nesting of a context value, which is converted to Lua tables. */
const MAX_DEPTH = 64;
/** A WebSocket control frame has 125 bytes, of which the code takes two. */
const MAX_REASON_BYTES = 123;

export function validateCloseCode(code: unknown): string | null {
  const within = (min: number, max: number) => Number.isInteger(code) && Number(code) >= min && Number(code) <= max;
  if (within(1000, 1001) || code === 1003 || within(1008, 1013) || within(3000, 4999)) return null;
  return 'a close code must be 1000, 1001, 1003, 1008 to 1013, or 3000 to 4999';
}

export function validateCloseReason(reason: unknown): string | null {
  if (typeof reason === 'string' && reason.isWellFormed() && Buffer.byteLength(reason) <= MAX_REASON_BYTES) return null;
  return `a close reason must be text of at most ${MAX_REASON_BYTES} bytes`;
}

/**
 * Validates a context value. It iterates level by level, because recursion on untrusted nesting could overflow the
 * stack.
 */
export function validateContext(value: unknown): string | null {
  let level: unknown[] = [value];
  for (let depth = 0; level.length > 0; depth++) {
    if (depth > MAX_DEPTH) return `arguments must not be nested more than ${MAX_DEPTH} levels deep`;
    const next: unknown[] = [];
    for (const item of level) {
      if (typeof item === 'number' && losesDigits(item))
        return 'an integer beyond 2^53 would lose digits: send it as a string';
      if (typeof item === 'string' && !item.isWellFormed()) return 'text must not contain an unpaired surrogate';
      if (typeof item === 'object' && item !== null)
        for (const [key, inner] of Object.entries(item)) next.push(key, inner);
    }
    level = next;
  }
  return null;
}

/** Detects a 64-bit integer that JSON.parse has rounded. A rounded user ID would identify a different user. */
const losesDigits = (value: number): boolean =>
  Number.isInteger(value) && !Number.isSafeInteger(value) && Math.abs(value) <= 2 ** 64;
