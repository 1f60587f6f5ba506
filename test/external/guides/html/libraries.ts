/** The libraries of docs/guides/html.md, which install.sh downloads. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { codeBlock } from '../../net/manual.js';

/** The file that the guide's reader copies from docs/sse.md. */
export const FOLLOW_JS = codeBlock('sse.md', 'js', 'function follow');

export const LIBRARIES = fileURLToPath(new URL('../../../../node_modules/.cache/html-guide', import.meta.url));
const DATASTAR = 'python/starhtml/static/js/datastar-core.js';

export const librariesAreMissing =
  !existsSync(join(LIBRARIES, DATASTAR)) && 'test/external/guides/html/install.sh has not run';

/** Replaces the libraries' URLs with paths under /libraries. */
export const withLocalLibraries = (text: string): string =>
  text
    .replace(/https:\/\/[^/]+\/npm\/htmx\.org@4[\d.]+/g, '/libraries/node_modules/htmx-4')
    .replace(/https:\/\/[^/]+\/npm\/(.+?)@[\d.]+/g, '/libraries/node_modules/$1')
    .replace(/https:\/\/\S+\/datastar\.js/, `/libraries/${DATASTAR}`);
