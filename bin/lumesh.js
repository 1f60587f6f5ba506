#!/usr/bin/env node
/** The `lumesh` executable. It is not compiled, so it can report a missing build. */
import { existsSync } from 'node:fs';

const main = new URL('../dist/main.js', import.meta.url);
if (existsSync(main)) await import(main);
else {
  process.stderr.write(
    'lumesh: the project is not built; run `npm ci --include=dev` or `npm run build` in its directory\n',
  );
  process.exitCode = 2;
}
