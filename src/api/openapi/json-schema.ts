/** Helpers for building the API's JSON schemas. */

export type Schema = Readonly<Record<string, unknown>>;

export const text = (description: string): Schema => ({ type: 'string', description });
export const count = (description: string): Schema => ({ type: 'integer', minimum: 0, description });
export const countOrNull = (description: string): Schema => ({ type: ['integer', 'null'], minimum: 0, description });
export const millisecondsOrNull = (description: string): Schema => ({ type: ['number', 'null'], description });

export function object(properties: Record<string, Schema>, required = Object.keys(properties)): Schema {
  return { type: 'object', properties, required };
}

export const CHANNEL: Schema = {
  type: 'string',
  minLength: 1,
  maxLength: 1024,
  pattern: '^[^\\s\\u0000-\\u001f\\u007f-\\u009f]+$',
  description: 'A channel name: 1 to 1,024 bytes of UTF-8 without white space or control characters.',
};
