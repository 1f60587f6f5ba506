/** Validates the code and reason with which the API closes a connection. Each function returns a message, or null. */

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
