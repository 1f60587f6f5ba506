/** Lets consecutive responses with the same large body share its bytes, instead of each socket making a copy. */

const MIN_LENGTH = 16_384;

let last: WeakRef<{ readonly text: string; readonly bytes: Buffer }> | undefined;

export function sharedBody(body: string | Uint8Array): string | Uint8Array {
  if (typeof body !== 'string' || body.length < MIN_LENGTH) return body;
  const known = last?.deref();
  if (known?.text === body) return known.bytes;
  const bytes = Buffer.from(body);
  last = new WeakRef({ text: body, bytes });
  return bytes;
}
