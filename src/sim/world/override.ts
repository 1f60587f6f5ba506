/** Replaces methods of the core's objects, so that the core needs no test hooks. */

/** Replaces a method of one object. `replace` receives the original, bound to the object. A null target is ignored. */
export function override<T extends object, K extends keyof T>(
  target: T | null | undefined,
  method: K,
  replace: (original: T[K]) => T[K],
): void {
  if (target) target[method] = replace((target[method] as () => unknown).bind(target) as T[K]);
}

/** Calls `observe` with the arguments of each call of a method, before the method runs. */
export function before<T extends object, K extends keyof T>(
  target: T,
  method: K,
  observe: T[K] extends (...args: infer Args) => unknown ? (...args: Args) => void : never,
): void {
  const original = target[method] as (...args: unknown[]) => unknown;
  target[method] = ((...args: unknown[]) => {
    observe(...args);
    return original.apply(target, args);
  }) as T[K];
}
