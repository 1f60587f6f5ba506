/**
 * Loads a uWebSockets.js release that runs on this machine. No single release covers all supported systems: 20.69
 * supports Node.js 22, 24 and 26 with glibc 2.38, and 20.51 supports Node.js 18, 20, 22 and 23 with glibc 2.27.
 */

import type * as Library from 'uWebSockets.js';
import { createRequire } from 'node:module';
import { MeshError } from '../errors.js';

/** Dependency names in package.json, newest first. */
const RELEASES = ['uWebSockets.js', 'uWebSockets.js-20.51'] as const;

const load = createRequire(import.meta.url);
let loaded: typeof Library | undefined;

/** The process-wide header size limit, which the library reads once when it loads. The default is 4096 bytes. */
const HEADER_LIMIT_VARIABLE = 'UWS_HTTP_MAX_HEADERS_SIZE';

/** Raises the header size limit. Returns false if the library is already loaded with a lower limit. */
export function raiseHeaderLimit(headBytes: number): boolean {
  // The limit is doubled because the event ID of a reconnecting SSE client has its own allowance of `headBytes`
  // (sse/request.ts).
  const bytes = 2 * headBytes;
  const allowed = Number(process.env[HEADER_LIMIT_VARIABLE] ?? 4096);
  if (allowed >= bytes) return true;
  if (loaded !== undefined) return false;
  process.env[HEADER_LIMIT_VARIABLE] = String(bytes);
  return true;
}

/**
 * Returns the library, loading it on first use so that commands without listeners do not need it. Throws a MeshError on
 * unsupported systems.
 */
export function uws(): typeof Library {
  loaded ??= loadFirst(RELEASES);
  return loaded;
}

/** Returns the first package that loads. */
export function loadFirst(releases: readonly string[]): typeof Library {
  const causes: string[] = [];
  for (const release of releases) {
    try {
      return load(release) as typeof Library;
    } catch (error) {
      // Usually this release has no binary for this Node.js or glibc version. Try the next one.
      causes.push(`\n${release}: ${(error as Error).message.replace(/\s+/g, ' ').slice(0, 400)}`);
    }
  }
  throw new MeshError('invalid_argument', unsupportedMessage() + causes.join(''));
}

/** Returns an error message that lists the supported systems and describes this one. */
function unsupportedMessage(): string {
  const here = `Node.js ${process.versions.node} on ${process.platform} ${process.arch}, ${libc()}`;
  return (
    'use Node.js 20 or 22 with glibc 2.27 or later, or Node.js 24 or 26 with glibc 2.38 or later (Debian 13, Ubuntu 24.04), ' +
    `and then install lumesh again (npm ci): uWebSockets.js has no binary for ${here}`
  );
}

/** Describes the C library, such as "glibc 2.36". */
function libc(): string {
  const report = process.report.getReport() as unknown as { header: { glibcVersionRuntime?: string } };
  const glibc = report.header.glibcVersionRuntime;
  if (glibc !== undefined) return `glibc ${glibc}`;
  return process.platform === 'linux' ? 'a C library that is not glibc' : 'no glibc';
}
