/** The output of `--json` has the field names of both API versions, because scripts rely on those of version 1. */
import { withBothNames } from '../../api/former-names.js';
import type { TypedPayload } from '../../api/methods/payload.js';
import type { Receipt } from '../../api/methods/publishing.js';
import type { MethodName } from '../../api/methods/table.js';

/** `list` names the field that version 1 returns in place of the whole result. */
export function jsonResult(method: MethodName, result: unknown, list?: string): string {
  return JSON.stringify(withBothNames(method, result, list));
}

/** `extra` holds further fields of version 1. */
export function receiptFields({ delivered, failed, unconfirmed, position }: Receipt, extra: object = {}): object {
  const [ep, offset] = position?.split(':') ?? [];
  const u = unconfirmed.length === 0 ? undefined : unconfirmed;
  const o = offset === undefined ? undefined : Number(offset);
  return { s: delivered, f: failed, u, o, ep, ...extra, delivered, failed, unconfirmed, position };
}

export interface Message extends TypedPayload {
  readonly channel?: string;
  readonly pattern?: string;
  readonly position?: string;
}

export function messageFields({ channel, pattern, data, base64, asString: _, ...rest }: Message): object {
  const t = base64 === undefined ? 'text' : 'binary';
  return { p: pattern, c: channel, t, d: base64 ?? data, ...rest, channel, data, base64 };
}
