/**
 * Applies a fix of Lua 5.4.8 (commit 782ef85b) to wasmoon's binary. Without it, `t[a < b]` indexes an unrelated register if `t`
 * is an upvalue and the comparison is true.
 *
 * The fix changes the condition in `luaK_exp2val(fs, e)` (lcode.c) from `e->t != e->f` to `e->k == VJMP || e->t != e->f`. The new
 * code has the same size as the old, so no length or offset in the binary changes.
 */

const code = (...instructions: string[]): Buffer => Buffer.from(instructions.join(''), 'hex');

const ORIGINAL = code(
  '2001280210', // e->t
  '2001280214', // e->f
  '470440', // i32.ne; if
  '2000200110d7011a0f', // luaK_exp2anyreg(fs, e); drop; return
  '0b', // end
  '2000200110d301', // luaK_dischargevars(fs, e)
);

/**
 * One unsigned comparison replaces both tests. Its left side is `t` and `f` as one 64-bit number. They are equal only
 * if both are -1, so the left side has its maximum value exactly if there are no jumps.
 *
 * The right side has the maximum value for VJMP. For other kinds, it is below the maximum, but above any left side that
 * has a jump.
 */
const FIXED = code(
  '20002001', // fs, e
  '2001290310', // e->t and e->f as one i64
  '2001350200426f85', // e->k ^ ~VJMP, where VJMP is 16
  '580404', // i64.le_u; if, with the parameters (i32, i32)
  '10d7011a', // luaK_exp2anyreg; drop
  '0510d301', // else; luaK_dischargevars
  '0b01', // end; nop
);

/** Changes the binary in place. Throws if it is not the expected build. */
export function patchCompiler(build: Buffer): Buffer {
  const at = build.indexOf(ORIGINAL);
  if (at < 0 || at !== build.lastIndexOf(ORIGINAL))
    throw new Error("this build of wasmoon is not supported; reinstall lumesh's dependencies");
  FIXED.copy(build, at);
  return build;
}
