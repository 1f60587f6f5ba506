/** The version of this package, read once from package.json. */
import { readFileSync } from 'node:fs';
import { packagePath } from './package-path.js';

const text = readFileSync(packagePath('package.json'), 'utf8');

export const version = (JSON.parse(text) as { version: string }).version;
