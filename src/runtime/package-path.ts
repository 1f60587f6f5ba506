/** Locates files that ship with the package unbundled, such as scripts, proto files and console assets. */
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

/** Resolved by package name, because this code can run from src/ or from any file in dist/. */
const ROOT = dirname(createRequire(import.meta.url).resolve('lumesh/package.json'));

/** Resolves a path relative to the root of the repository or the installed package. */
export const packagePath = (path: string): string => join(ROOT, path);
