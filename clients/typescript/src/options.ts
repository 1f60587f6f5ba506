/** Validation of options that the server never sees. */

/** Timers overflow at about 24 days. */
const MAX_DURATION_SECONDS = 86_400;

export function checkDuration(name: string, seconds: number): number {
  if (typeof seconds === 'number' && seconds > 0 && seconds <= MAX_DURATION_SECONDS) return seconds;
  throw new RangeError(`${name} must be a number above 0 and at most ${MAX_DURATION_SECONDS}, but is ${seconds}`);
}

export function checkCount(name: string, count: number, max: number): number {
  if (Number.isInteger(count) && count >= 1 && count <= max) return count;
  throw new RangeError(`${name} must be an integer from 1 to ${max}, but is ${count}`);
}

/** Refuses the options that remain after destructuring, so that a misspelled one is not ignored in JavaScript. */
export function checkNoOthers(caller: string, others: object): void {
  const [name] = Object.keys(others);
  if (name !== undefined) throw new TypeError(`${caller} has no option "${name}"`);
}
