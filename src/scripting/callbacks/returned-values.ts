/** Finds failures and common mistakes in the values that a callback has returned, so that they can be logged. */
import { LUA_TYPE, type Stack } from '../vm/stack.js';

/** No callback has more results than a refusal: `false, code, reason, kind`. */
const MAX_VALUES = 4;
const MAX_TEXT_BYTES = 1000;
const KINDS: readonly Value[] = [null, 'error', 'temporary', 'disconnect'];

export type Value = null | boolean | number | string | { readonly type: string };

/** How the node uses a callback's results. A `reply` is a `decision` that may also be a string. */
export type ResultUse = 'handshake' | 'decision' | 'reply' | 'bytes' | 'none';

export interface ResultProblem {
  readonly text: string;
  /** If true, the request fails as it does after a raised error. Otherwise, the problem is only a warning. */
  readonly isFailure: boolean;
}

/**
 * Returns true if a callback has returned the results of a failed publish: the `0, 0, err` of `mix.mesh.publish`, or
 * the `err` of `mix.mesh.publish_nowait`. The latter is recognized by comparing it with `publishError`, the error of
 * the callback's last such call.
 */
export function isFailedPublish([first, second, third]: readonly Value[], publishError: string | null): boolean {
  if (typeof first === 'string') return first === publishError;
  return first === 0 && typeof second === 'number' && typeof third === 'string';
}

/** Checks the top `count` values of a finished callback's stack. */
export function checkResults(
  stack: Stack,
  {
    L,
    name,
    publishError = null,
  }: { readonly L: number; readonly name: string; readonly publishError?: string | null },
  count: number,
  use: ResultUse,
): ResultProblem | null {
  if (count === 0) return null;
  const isPayload =
    (use === 'bytes' || use === 'reply') && stack.type(L, stack.getTop(L) - count + 1) === LUA_TYPE.string;
  if (isPayload && publishError === null) return null;
  const values = readValues(stack, L, count);
  if (values.length === 0) return null;
  const returned = (): string => `${name} returned ${values.map(showValue).join(', ')}`;
  if (isFailedPublish(values, publishError)) {
    // Existing scripts end with `return mix.mesh.publish(…)` to announce a client, so this must not refuse the client.
    const allows = use === 'decision' || use === 'handshake';
    return {
      text: `${returned()}, the result of a failed publish${allows ? ', which allows the request; return nil, err to fail it' : ''}`,
      isFailure: use === 'reply' || use === 'bytes',
    };
  }
  if (isPayload) return null;
  const isHook = use === 'decision' || use === 'reply';
  // By Lua convention, `nil, err` means that a call failed. A hook may also refuse with `nil, code`.
  const hasFailed = values[0] === null && !(isHook && typeof values[1] === 'number');
  const advice = hasFailed ? '' : adviceFor(values, name, use);
  if (advice === null) return null;
  return { text: returned() + advice, isFailure: hasFailed && (isHook || use === 'handshake') };
}

/** Reads the first few of the top `count` values, without trailing nils. */
export function readValues(stack: Stack, L: number, count: number): Value[] {
  const first = stack.getTop(L) - count + 1;
  const values = Array.from({ length: Math.min(count, MAX_VALUES) }, (_, i) => valueAt(stack, L, first + i));
  while (values.at(-1) === null) values.pop();
  return values;
}

/** Returns the rest of the warning, or null if the values are valid. */
function adviceFor(
  [first, code = null, text = null, kind = null]: readonly Value[],
  name: string,
  use: ResultUse,
): string | null {
  if (use === 'bytes') return first === false ? null : ', so nothing was sent; return a string';
  if (use === 'none')
    return first === false && (name === 'on_connect' || code !== null)
      ? ', which has no effect; to refuse a client, call conn:send or conn:close'
      : null;
  if (typeof first === 'string') return ', which allows the request; return false to refuse it';
  if (first !== false && first !== null) return null;
  const isValid = (min: number, max: number): boolean =>
    typeof code === 'number' && Number.isInteger(code) && code >= min && code <= max;
  const hasValidText = text === null || typeof text === 'string';
  if (use === 'handshake')
    return (code === null || isValid(400, 599)) && hasValidText
      ? null
      : '; to reject a client, return false, status, body, with a status from 400 to 599 and a string as the body';
  if (code === null && text === null) return null;
  const hasValidCode = kind === 'disconnect' ? isValid(3000, 4999) : isValid(1, kind === null ? 4999 : 0xffffffff);
  return hasValidCode && hasValidText && KINDS.includes(kind)
    ? null
    : '; to refuse a request, return false, code, reason, such as false, 400, "invalid bid". Codes from 3000 to 4999 disconnect the client, and a fourth value must be "error", "temporary" or "disconnect"';
}

/** Reads a value without running any metamethod. */
function valueAt(stack: Stack, L: number, at: number): Value {
  const type = stack.type(L, at);
  if (type <= LUA_TYPE.nil || stack.isNull(L, at)) return null;
  if (type === LUA_TYPE.boolean) return stack.toBoolean(L, at) === 1;
  if (type === LUA_TYPE.number) return stack.toNumber(L, at);
  if (type !== LUA_TYPE.string) return { type: stack.typeName(type) };
  return stack.decode(stack.toLString(L, at), Math.min(stack.lastLength(), MAX_TEXT_BYTES));
}

export function showValue(value: Value): string {
  if (value === null) return 'nil';
  if (typeof value === 'object') return `a ${value.type}`;
  return typeof value === 'string' ? `"${value}"` : String(value);
}
