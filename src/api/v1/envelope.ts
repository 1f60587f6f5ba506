/** The response envelopes of version 1, `{"E":null,"r":…}` and `{"E":{"c":…,"m":…}}`. The request ID is echoed as `i`. */
import type { MeshError } from '../../errors.js';

/** The result of a method that returns no data. */
export const SUCCESS = '{"s":true}';

/** `idJson` is the request ID as JSON, or null if there is none. HTTP requests have no ID. */
export function resultEnvelope(resultJson: string, idJson: string | null = null): string {
  return idJson === null ? `{"E":null,"r":${resultJson}}` : `{"E":null,"r":${resultJson},"i":${idJson}}`;
}

/** `retryAfter` (seconds) and `executed` are included only if a retry can succeed. */
export function errorEnvelope(error: MeshError, idJson: string | null = null): string {
  const retry = error.retryAfter === undefined ? '' : `,"retryAfter":${error.retryAfter}`;
  const executed = retry !== '' && error.executed === false ? ',"executed":false' : '';
  const body = `{"E":{"c":${error.code},"m":${JSON.stringify(error.message)}${retry}${executed}}`;
  return idJson === null ? `${body}}` : `${body},"i":${idJson}}`;
}
