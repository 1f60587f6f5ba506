/** The path of the built program, for tests that start it as a child process. */
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

export const MAIN = fileURLToPath(new URL('../dist/main.js', import.meta.url));
if (!existsSync(MAIN)) throw new Error('dist/main.js is missing: run `npm run build` first');
