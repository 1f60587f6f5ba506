/** Encodes text and recognizes bytes without Node.js's Buffer. */

export const utf8 = (text: string): Uint8Array<ArrayBuffer> => new TextEncoder().encode(text);

/** Returns the name of a value's built-in class. Unlike `instanceof`, this works across realms, which Jest uses. */
export const typeName = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);

export const isBytes = (value: unknown): value is Uint8Array => typeName(value) === 'Uint8Array';
