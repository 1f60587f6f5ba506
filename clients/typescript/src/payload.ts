/** Reads the payload of a job, a retained message or a map entry. */
import { utf8 } from './encoding.js';

/** `Uint8Array<ArrayBuffer>`, which web APIs require, in a form that TypeScript before 5.7 also accepts. */
type Bytes = ReturnType<Uint8Array['slice']>;

export interface Payload {
  /** Parses the payload as JSON. */
  json<T = unknown>(): T;
  /** Returns the payload as bytes, whether it was published as text or as binary data. */
  bytes(): Bytes;
}

interface Encoded {
  readonly data?: string | undefined;
  readonly base64?: string | undefined;
}

export function payloadOf({ data, base64 }: Encoded): Payload {
  const bytes = (): Bytes => (base64 === undefined ? utf8(data ?? '') : Uint8Array.fromBase64(base64));
  return { bytes, json: () => JSON.parse(data ?? new TextDecoder().decode(bytes())) };
}

/** The added methods are not enumerable, so the item still compares and clones as plain data. */
export function withPayload<Item extends Encoded>(item: Item): Item & Payload {
  const { json, bytes } = payloadOf(item);
  return Object.defineProperties(item, { json: hidden('json', json), bytes: hidden('bytes', bytes) }) as Item & Payload;
}

/** Assigning to the name creates an ordinary property, as it would on an object without the method. */
function hidden(name: string, method: unknown): PropertyDescriptor {
  return {
    configurable: true,
    get: () => method,
    set(value: unknown): void {
      Object.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true });
    },
  };
}
