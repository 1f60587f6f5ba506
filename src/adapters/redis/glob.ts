/**
 * Redis glob patterns over bytes: `*`, `?`, `[abc]`, `[^a]`, `[a-z]` and `\x`. The mesh supports only `*`, so the
 * adapter subscribes to a coarser pattern and filters the messages with the exact one.
 */
import { characterAt, isOrdinary, isPlain } from './channel-escaping.js';

/** One element of a pattern: a literal byte, a set (a bitmap, because a pattern may have thousands), `?` or `*`. */
type Step = number | Uint8Array | 'one' | 'run';

/** Maximum length of a coarse pattern. A longer one is truncated and ends with `*`. */
const MAX_COARSE = 200;
/** Enough for the longest channel name with a `*` before each byte, so further steps cannot change the result. */
const MAX_STEPS = 2050;
const STEP_BYTES = 16;
const SET_BYTES = 256;
const BACKSLASH = 92;
const STAR = 42;

export class Glob {
  /** A mesh pattern that matches the escaped name of every channel that this glob matches, and possibly others. */
  readonly coarse: string;
  private readonly steps: readonly Step[];

  constructor(pattern: Uint8Array) {
    this.steps = stepsOf(pattern);
    this.coarse = coarseOf(this.steps);
  }

  /** The approximate memory of the pattern. */
  get bytes(): number {
    return this.steps.reduce<number>((sum, step) => sum + (typeof step === 'object' ? SET_BYTES : STEP_BYTES), 0);
  }

  /** Backtracks only to the last `*`, so the time is at most the pattern length times the channel length. */
  matches(channel: Uint8Array): boolean {
    const { steps } = this;
    // In Redis, no wildcard matches the empty name, not even `*`.
    if (channel.length === 0) return steps.length === 0;
    let step = 0;
    let at = 0;
    let run = -1;
    let runAt = 0;
    while (at < channel.length) {
      if (steps[step] === 'run') {
        run = ++step;
        runAt = at;
      } else if (step < steps.length && matchesByte(steps[step], channel[at])) {
        step++;
        at++;
      } else if (run >= 0) {
        step = run;
        at = ++runAt;
      } else return false;
    }
    while (steps[step] === 'run') step++;
    return step === steps.length;
  }
}

function matchesByte(step: Step, byte: number): boolean {
  return step === byte || step === 'one' || (typeof step === 'object' && (step[byte >> 3] & (1 << (byte & 7))) !== 0);
}

function stepsOf(pattern: Uint8Array): Step[] {
  const steps: Step[] = [];
  for (let at = 0; at < pattern.length && steps.length < MAX_STEPS; at++) {
    const char = String.fromCharCode(pattern[at]);
    if (char === '*') {
      if (steps.at(-1) !== 'run') steps.push('run');
    } else if (char === '?') steps.push('one');
    else if (char === '[') at = readSet(pattern, at + 1, steps);
    else {
      if (char === '\\' && at + 1 < pattern.length) at++;
      steps.push(pattern[at]);
    }
  }
  return steps;
}

/**
 * Parses a set such as `abc]` or `^a-z]` and returns the index of its last byte. As in Redis, an unclosed set ends with
 * the pattern.
 */
function readSet(pattern: Uint8Array, start: number, steps: Step[]): number {
  const set = new Uint8Array(32);
  const add = (byte: number): void => {
    set[byte >> 3] |= 1 << (byte & 7);
  };
  const not = pattern[start] === 94;
  let at = not ? start + 1 : start;
  for (; at < pattern.length && pattern[at] !== 93; at++) {
    if (pattern[at] === BACKSLASH && at + 1 < pattern.length) add(pattern[++at]);
    else if (pattern[at + 1] === 45 && at + 2 < pattern.length) {
      const [low, high] = [pattern[at], pattern[at + 2]].sort((a, b) => a - b);
      for (let byte = low; byte <= high; byte++) add(byte);
      at += 2;
    } else add(pattern[at]);
  }
  if (not) for (let i = 0; i < set.length; i++) set[i] ^= 255;
  steps.push(set);
  return at;
}

/** Keeps the literal characters that channel-escaping.ts never escapes and replaces everything else with `*`. */
function coarseOf(steps: readonly Step[]): string {
  if (steps.length === 0) return '%-';
  let coarse = '';
  for (let at = 0; at < steps.length;) {
    const [text, length] = literalAt(steps, at);
    if (text !== '*') coarse += text;
    else if (!coarse.endsWith('*')) coarse += '*';
    at += length;
    if (coarse.length >= MAX_COARSE && at < steps.length) return coarse.endsWith('*') ? coarse : `${coarse}*`;
  }
  return coarse;
}

/** Returns the literal character at a step, or `*` if there is none, and the number of steps that it covers. */
function literalAt(steps: readonly Step[], at: number): readonly [text: string, steps: number] {
  const first = steps[at];
  if (typeof first === 'number' && first !== STAR && isOrdinary(first)) return [String.fromCharCode(first), 1];
  const bytes: number[] = [];
  for (let step = first; typeof step === 'number' && bytes.length < 4; step = steps[at + bytes.length])
    bytes.push(step);
  const length = bytes.length === 0 ? 0 : characterAt(Uint8Array.from(bytes), 0);
  const text = Buffer.from(bytes.slice(0, length)).toString();
  // A single byte that is not ordinary may be escaped in channel names.
  return length > 1 && isPlain(text) ? [text, length] : ['*', Math.max(1, length)];
}
