/** Defers work that many nodes never need, which makes a node start faster and use less memory. */
import { createRequire } from 'node:module';

/** Returns a function that calls `create` on first use and afterwards returns the same value. */
export function lazy<T extends object>(create: () => T): () => T {
  let value: T | undefined;
  return () => (value ??= create());
}

/** Returns a function that loads a CommonJS package on first use. */
export function lazyPackage<T extends object>(name: string): () => T {
  return lazy(() => createRequire(import.meta.url)(name));
}
