/**
 * Loads a uWebSockets.js release that runs on this machine. No single release covers all supported systems: 20.69
 * supports Node.js 22, 24 and 26 with glibc 2.38, and 20.51 supports Node.js 18, 20, 22 and 23 with glibc 2.27.
 */

import type * as Library from 'uWebSockets.js';
import { createRequire } from 'node:module';
import { MeshError } from '../errors.js';
import { raiseProcessVariable, threadEnvironment } from '../runtime/environment.js';

/** Dependency names in package.json, newest first. */
const RELEASES = ['uWebSockets.js', 'uWebSockets.js-20.51'];

export const HOW_TO_GET_UWS =
  'install lumesh again with Node.js 22, 24 or 26 (on Linux, 22 needs glibc 2.27, and later versions need glibc 2.38)';

export interface LoadResult {
  /** Null if no release has a binary for this system. */
  readonly library: typeof Library | null;
  /** The error of each release that was skipped. */
  readonly failures: readonly string[];
}

const load = createRequire(import.meta.url);
let loaded: LoadResult | undefined;

/** The process-wide header size limit, which the library reads once when it loads. */
const HEADER_LIMIT_VARIABLE = 'UWS_HTTP_MAX_HEADERS_SIZE';
const DEFAULT_HEADER_LIMIT = 4096;
/** In a worker thread, the limit that the library is known to allow. */
let limitInThread: number | undefined;

/** The event ID of a reconnecting SSE client has its own allowance of `headBytes` (sse/request.ts). */
const limitFor = (headBytes: number): number => 2 * headBytes;
const limitInEnvironment = (): number => Number(threadEnvironment()[HEADER_LIMIT_VARIABLE] ?? DEFAULT_HEADER_LIMIT);

/** Raises the header size limit. Returns false if the library may keep a lower limit. */
export function raiseHeaderLimit(headBytes: number): boolean {
  const bytes = limitFor(headBytes);
  if ((limitInThread ?? limitInEnvironment()) >= bytes) return true;
  if (loaded !== undefined) return loaded.library === null;
  threadEnvironment()[HEADER_LIMIT_VARIABLE] = String(bytes);
  return limitInThread === undefined;
}

/** A worker thread must await this before it calls `raiseHeaderLimit`, because the library ignores its `process.env`. */
export async function raiseHeaderLimitFromThread(headBytes: number): Promise<void> {
  if (loaded !== undefined) return;
  const before = await raiseProcessVariable(HEADER_LIMIT_VARIABLE, limitFor(headBytes));
  // Another thread may have loaded the library with the previous value.
  limitInThread = before === 0 ? limitFor(headBytes) : (before ?? limitInEnvironment());
}

/** Loads the library on first use, so that commands without listeners do not need it. Later calls have the same result. */
export function loadUws(releases: readonly string[] = RELEASES): LoadResult {
  loaded ??= loadFirst(releases);
  return loaded;
}

/** Returns the library. Throws a MeshError on unsupported systems. */
export function uws(): typeof Library {
  const { library, failures } = loadUws();
  if (library !== null) return library;
  throw new MeshError('invalid_argument', [`cannot load uWebSockets.js; ${HOW_TO_GET_UWS}`, ...failures].join('\n'));
}

/** Returns the first package that loads. */
export function loadFirst(releases: readonly string[]): LoadResult {
  const failures: string[] = [];
  for (const release of releases) {
    try {
      return { library: load(release) as typeof Library, failures };
    } catch (error) {
      // Usually this release has no binary for this Node.js or glibc version. Try the next one.
      failures.push(`${release}: ${(error as Error).message.replace(/\s+/g, ' ').slice(0, 400)}`);
    }
  }
  return { library: null, failures };
}
