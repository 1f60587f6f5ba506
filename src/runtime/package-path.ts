/** Where the files lie that ship as they are, beside the program: scripts, proto files, pages. */
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

/** Found by the package's name: this code may run from src/ or from any file of dist/. */
const ROOT = dirname(createRequire(import.meta.url).resolve('lumesh/package.json'));

/** `path`: from the top of the repository, or of the installed package. */
export const packagePath = (path: string): string => join(ROOT, path);
