/**
 * uWebSockets.js, in the release that runs here. Its binaries are made for one version of Node.js each and want a C library at
 * least as new as the one they were built with, and no single release covers the machines that people have:
 * 20.69 has Node.js 22, 24 and 26 and wants glibc 2.38, 20.51 has 18, 20, 22 and 23 and is content with 2.27.
 */

import type * as Library from 'uWebSockets.js';
import { createRequire } from 'node:module';
import { MeshError } from '../errors.js';

/** Names in package.json, the newest first. */
const RELEASES = ['uWebSockets.js', 'uWebSockets.js-20.51'] as const;

const load = createRequire(import.meta.url);
let loaded: typeof Library | undefined;

/** Read by the library when it is loaded, for the whole process: bytes of a request's head, 4096 without it. */
const HEAD_VARIABLE = 'UWS_HTTP_MAX_HEADERS_SIZE';

/** Lets requests have heads of that size. False when the library is loaded already and takes less. */
export function allowHeads(headBytes: number): boolean {
  // The event ID of a reconnecting SSE client has a second allowance of the same size (sse/request.ts).
  const bytes = 2 * headBytes;
  const allowed = Number(process.env[HEAD_VARIABLE] ?? 4096);
  if (allowed >= bytes) return true;
  if (loaded !== undefined) return false;
  process.env[HEAD_VARIABLE] = String(bytes);
  return true;
}

/** The library. Loaded at the first call, so that commands which open no port need none; a MeshError says what would run here. */
export function uws(): typeof Library {
  loaded ??= loadFirst(RELEASES);
  return loaded;
}

/** The first of these packages that can be loaded. */
export function loadFirst(releases: readonly string[]): typeof Library {
  for (const release of releases) {
    try {
      return load(release) as typeof Library;
    } catch {
      // No binary for this Node.js, or one that wants a newer C library: the next one may have it.
    }
  }
  throw new MeshError('invalid_argument', noneRuns());
}

/** What this machine is, and what would run on it. */
function noneRuns(): string {
  const here = `Node.js ${process.versions.node} on ${process.platform} ${process.arch}, ${libc()}`;
  return (
    `uWebSockets.js has no binary for ${here}. It runs on Node.js 20 and 22 with glibc 2.27 or newer, and on Node.js 22, 24 ` +
    'and 26 with glibc 2.38 or newer (Debian 13, Ubuntu 24.04). After a change of Node.js run `npm ci` again'
  );
}

/** The C library: glibc with its version, or that it is another one (musl on Alpine). */
function libc(): string {
  const report = process.report.getReport() as unknown as { header: { glibcVersionRuntime?: string } };
  const glibc = report.header.glibcVersionRuntime;
  if (glibc !== undefined) return `glibc ${glibc}`;
  return process.platform === 'linux' ? 'a C library that is not glibc' : 'no glibc';
}
