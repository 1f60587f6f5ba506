/** Replaces methods of the core's objects, so that the core needs no test hooks. */

/** Replaces a method of one object. `replace` receives the original, bound to the object. A null target is ignored. */
export function override<T extends object, K extends keyof T>(
  target: T | null | undefined,
  method: K,
  replace: (original: T[K]) => T[K],
): void {
  if (target) target[method] = replace((target[method] as () => unknown).bind(target) as T[K]);
}
