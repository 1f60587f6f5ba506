/** Adjusts an OpenAPI description for code generators, whose assumptions differ from those of JSON Schema. */
import { isObject } from '../json.js';
import { mapSchemas, type Schema } from './json-schema.js';

const MAX_INT32 = 2 ** 31 - 1;

const hasType = ({ type }: Schema, name: string): boolean => [type].flat().includes(name);

/** Generators give a number 32 bits unless it has a format. */
function withWidth(schema: Schema): Schema {
  if (schema.enum || (typeof schema.maximum === 'number' && schema.maximum <= MAX_INT32)) return schema;
  if (hasType(schema, 'integer')) return { ...schema, format: 'int64' };
  return hasType(schema, 'number') ? { ...schema, format: 'double' } : schema;
}

/** Generated Go and Java clients reject the fields of a later release unless the object explicitly allows them. */
function withOpenFields(schema: Schema): Schema {
  if (!hasType(schema, 'object')) return schema;
  const { additionalProperties = true } = schema;
  return {
    ...schema,
    additionalProperties: isObject(additionalProperties) ? adjust(additionalProperties) : additionalProperties,
  };
}

/**
 * OpenAPI Generator writes code that does not compile for the default of an untyped value in Java, and for that of an
 * enumeration in Go. The description states such a default instead.
 */
function withoutUnsupportedDefault(schema: Schema): Schema {
  const { default: value, description = '', ...rest } = schema;
  if (value === undefined || (schema.type !== undefined && schema.enum === undefined)) return schema;
  return { ...rest, description: `${description} The default is \`${value}\`.`.trimStart() };
}

/** The alternatives of a result exclude each other. Generated C# clients tolerate new fields in `oneOf`, but not in `anyOf`. */
function withExclusiveAlternatives(schema: Schema): Schema {
  const { anyOf, ...rest } = schema;
  return anyOf?.every(({ $ref }) => $ref !== undefined) ? { ...rest, oneOf: anyOf } : schema;
}

/** Generated C# clients can read null into an enumeration only if the field is optional. */
function withOptionalNullableEnums(schema: Schema): Schema {
  const { properties, required } = schema;
  if (properties === undefined || required === undefined) return schema;
  const isNullableEnum = ({ anyOf }: Schema): boolean => anyOf?.[0].enum !== undefined && anyOf[1].type === 'null';
  return { ...schema, required: required.filter((name) => !isNullableEnum(properties[name])) };
}

const ADJUSTMENTS = [
  withWidth,
  withOpenFields,
  withoutUnsupportedDefault,
  withExclusiveAlternatives,
  withOptionalNullableEnums,
];

const adjust = (schema: Schema): Schema =>
  mapSchemas(schema, (one) => ADJUSTMENTS.reduce((result, change) => change(result), one));

/** Adjusts every schema of a document. */
export function withGeneratorHints(document: object): object {
  const visit = (node: unknown, key?: string, parentKey?: string): unknown => {
    if (Array.isArray(node)) return node.map((item) => visit(item));
    if (!isObject(node) || key === 'example') return node;
    if (key === 'schema' || parentKey === 'schemas') return adjust(node);
    return Object.fromEntries(Object.entries(node).map(([name, child]) => [name, visit(child, name, key)]));
  };
  return visit(document) as object;
}
