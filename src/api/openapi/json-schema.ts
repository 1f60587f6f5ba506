/** Converts the schemas of the method table to JSON Schema. */
import * as z from 'zod';

export interface Schema {
  readonly [keyword: string]: unknown;
  readonly type?: string | readonly string[];
  readonly title?: string;
  readonly description?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly items?: Schema;
  readonly anyOf?: readonly Schema[];
}

/** Converts a zod schema. Objects stay open unless they are strict, because a later release may add fields. */
export function fromZod(schema: z.ZodType): Schema {
  const { $schema, ...converted } = z.toJSONSchema(schema, {
    io: 'input',
    // A parameter with its own validator carries its JSON Schema as metadata.
    unrepresentable: 'any',
    override({ jsonSchema }) {
      if (jsonSchema.minimum === Number.MIN_SAFE_INTEGER) delete jsonSchema.minimum;
      if (jsonSchema.maximum === Number.MAX_SAFE_INTEGER) delete jsonSchema.maximum;
    },
  });
  return mapSchemas(converted as Schema, describeNullable);
}

/** Moves the description of a nullable value from its first alternative to the field, where tools look for it. */
function describeNullable(schema: Schema): Schema {
  if (schema.description !== undefined || schema.anyOf?.[1]?.type !== 'null') return schema;
  const [{ description, ...value }, ...others] = schema.anyOf;
  return { anyOf: [value, ...others], description };
}

/** Lets each optional field of an object be null, which the API treats as omitted. */
export function withNullableOptions(schema: Schema): Schema {
  const { properties, required = [] } = schema;
  if (properties === undefined) return schema;
  const fields = Object.entries(properties).map(([name, one]) => [name, required.includes(name) ? one : nullable(one)]);
  return { ...schema, properties: Object.fromEntries(fields) };
}

function nullable(schema: Schema): Schema {
  if (schema.anyOf) return { ...schema, anyOf: [...schema.anyOf, { type: 'null' }] };
  if (schema.type === undefined) return schema;
  const choices = Array.isArray(schema.enum) && { enum: [...schema.enum, null] };
  return { ...schema, type: [schema.type, 'null'].flat(), ...choices };
}

/** Applies `change` to every schema in a tree, from the leaves to the root. */
export function mapSchemas(schema: Schema, change: (schema: Schema) => Schema): Schema {
  const inner = (child: Schema): Schema => mapSchemas(child, change);
  const { properties, items, anyOf } = schema;
  return change({
    ...schema,
    ...(properties && {
      properties: Object.fromEntries(Object.entries(properties).map(([name, one]) => [name, inner(one)])),
    }),
    ...(items && { items: inner(items) }),
    ...(anyOf && { anyOf: anyOf.map(inner) }),
  });
}

/** Removes Markdown links, whose targets are relative to the reference. */
export const withoutLinks = (text: string): string => text.replace(/\[([^\]]+)\]\([^)]+\)/g, '$1');
