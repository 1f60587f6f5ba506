/** The paths at which a listener serves server-sent events. */
import { EVENTS_PATH } from './request.js';

/** Returns `/sse`, and the same path below the listener's `path` option, for a proxy that forwards only that prefix. */
export function eventPaths(path: string): string[] {
  const prefix = path.replace(/\/+$/, '');
  // uWebSockets.js would read "*" and ":" in a route as wildcards.
  return prefix === '' || /[*:]/.test(prefix) ? [EVENTS_PATH] : [EVENTS_PATH, prefix + EVENTS_PATH];
}
