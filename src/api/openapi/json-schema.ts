/** Helpers for building the API's JSON schemas. */
import * as z from 'zod';

export type Schema = Readonly<Record<string, unknown>>;

export const text = (description: string): Schema => ({ type: 'string', description });
export const count = (description: string): Schema => ({ type: 'integer', minimum: 0, description });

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

/** Converts a zod schema. Objects stay open unless they are strict, because a later release may add fields. */
export function fromZod(schema: z.ZodType): Schema {
  const { $schema, ...converted } = z.toJSONSchema(schema, {
    io: 'input',
    override({ jsonSchema }) {
      if (jsonSchema.minimum === Number.MIN_SAFE_INTEGER) delete jsonSchema.minimum;
      if (jsonSchema.maximum === Number.MAX_SAFE_INTEGER) delete jsonSchema.maximum;
    },
  });
  return converted;
}

/** Returns the query parameters of an admin method: all parameters of a GET route that are not in its path. */
export function querySchemas(route: string, params: z.ZodObject): Readonly<Record<string, Schema>> {
  if (!route.startsWith('GET')) return {};
  const fields = Object.entries(params.shape).filter(([name]) => name !== 'c' || !route.includes('*'));
  return Object.fromEntries(fields.map(([name, field]) => [name, fromZod(field)]));
}

/** Returns the schema of an admin method's request body, in which an optional parameter may also be null. */
export function bodySchema(params: z.ZodObject): Schema {
  const fields = Object.entries(params.shape).map(([name, field]) => [
    name,
    z.safeParse(field, undefined).success ? z.nullable(field) : field,
  ]);
  return fromZod(params.safeExtend(Object.fromEntries(fields)));
}
