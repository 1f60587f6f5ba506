/**
 * Formats floats as CONNMIX does: the text converts back to the same number, and integral values have no ".0". Lua's
 * own "%.14g" would round IDs that scripts compute with expressions such as 2^22, so that different IDs collide.
 *
 * Lua has no setting for this, and `..` cannot be overridden for numbers, so this file patches wasmoon's binary. It
 * redirects the snprintf calls in tostringbuff (lobject.c) to `fd_read`, an unused import with the same signature. It
 * also overwrites the character set that Lua uses to decide whether to append ".0".
 */

/** Matches the hex encoding of: i32.const "%.14g"; local.get …; i32.const 16; i32.add; call snprintf. */
const CALL = /(41fa2420..41106a10)ee04/g;
const FD_READ = '8b00';
const LOOKS_LIKE_INTEGER = Buffer.from('-0123456789\0').toString('hex');
const NEVER_MATCHES = '01'.repeat(11);

/** Returns the binary patched to call `writeFloat`. Throws if it is not the expected build. */
export function patchFloatFormatting(build: Buffer): Buffer {
  const code = build.toString('hex');
  if (code.match(CALL)?.length !== 2 || code.split(LOOKS_LIKE_INTEGER).length !== 2)
    throw new Error(
      "lua.dialect: connmix is not supported with this build of wasmoon; reinstall lumesh's dependencies",
    );
  return Buffer.from(code.replace(CALL, `$1${FD_READ}`).replace(LOOKS_LIKE_INTEGER, `${NEVER_MATCHES}00`), 'hex');
}

/** Replaces snprintf(text, size, "%.14g", &value). Writes at most 25 characters and returns their number. */
export function writeFloat(memory: ArrayBuffer, text: number, value: number): number {
  const view = new DataView(memory);
  const written = floatText(view.getFloat64(value, true));
  for (let i = 0; i < written.length; i++) view.setUint8(text + i, written.charCodeAt(i));
  view.setUint8(text + written.length, 0);
  return written.length;
}

/** Writes all digits of integral values that fit in 64 bits, which JavaScript would round beyond 2^53. */
function floatText(value: number): string {
  if (Number.isSafeInteger(value)) return String(value);
  if (Number.isInteger(value) && Math.abs(value) < 2 ** 63) return String(BigInt(value));
  if (Number.isFinite(value)) return String(value);
  return Number.isNaN(value) ? 'nan' : value > 0 ? 'inf' : '-inf';
}
