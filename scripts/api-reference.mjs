/** Rewrites the generated part of docs/reference/api.md from the method table. It needs a build in dist/. */
import { readFileSync, writeFileSync } from 'node:fs';
import { withGeneratedReference } from '../dist/src/api/openapi/reference.js';

const page = new URL('../docs/reference/api.md', import.meta.url);
writeFileSync(page, withGeneratedReference(readFileSync(page, 'utf8')));
