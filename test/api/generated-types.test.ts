/** The OpenAPI descriptions avoid the constructs that change or break the types of generated clients. */
import t from 'tap';
import { openApi } from '../../src/api/openapi/openapi.js';
import { version1OpenApi } from '../../src/api/v1/openapi.js';

/** Returns the paths of the matching objects, except in conditions, which generators ignore. */
function find(node: unknown, matches: (schema) => boolean, path = ''): string[] {
  if (typeof node !== 'object' || node === null) return [];
  const children = Object.entries(node).filter(([key]) => key !== 'if' && key !== 'then');
  return [...(matches(node) ? [path] : []), ...children.flatMap(([key, one]) => find(one, matches, `${path}/${key}`))];
}

const isUnionOfIntegers = ({ anyOf = [] }) => anyOf.filter(({ type }) => type === 'integer').length > 1;
const isNegated = (schema) => 'not' in schema;
const hasType = ({ type }, name: string) => [type].flat().includes(name);
const isTooNarrow = (schema) =>
  !(schema.enum || schema.maximum < 2 ** 31) &&
  ((hasType(schema, 'integer') && schema.format !== 'int64') ||
    (hasType(schema, 'number') && schema.format !== 'double'));
const isImplicitlyOpen = (schema) => hasType(schema, 'object') && !('additionalProperties' in schema);
const hasUntypedDefault = (schema) => 'default' in schema && !('type' in schema);
const hasUnportablePattern = ({ pattern }) =>
  typeof pattern === 'string' && /\\[usp]|\\x[89a-f]|\d{4}\}/i.test(pattern);
const isAnyOfObjects = ({ anyOf = [] }) => anyOf.filter((one) => one.$ref || one.properties).length > 1;
const requiresNullableEnum = ({ properties, required }) =>
  Array.isArray(required) &&
  required.some((name) => /^(?!.*"properties")(?=.*"enum").*"null"/.test(JSON.stringify(properties[name])));

for (const [version, document] of Object.entries({ 1: version1OpenApi('1.0.0'), 2: openApi('1.0.0') })) {
  // OpenAPI Generator's Go client does not compile if such a union has a default value.
  t.test(`OpenAPI ${version}: no integer is a union of ranges`, async (t) => {
    t.strictSame(find(document, isUnionOfIntegers), []);
  });

  t.test(`OpenAPI ${version}: only conditions use "not", for which generators create types`, async (t) => {
    t.strictSame(find(document, isNegated), []);
  });

  t.test(`OpenAPI ${version}: no result has a form that a generated C# client cannot read`, async (t) => {
    t.strictSame(find(document, isAnyOfObjects), []);
    t.strictSame(find(document, requiresNullableEnum), []);
  });

  t.test(`OpenAPI ${version}: a number that can exceed 32 bits has a 64-bit format`, async (t) => {
    t.strictSame(find(document, isTooNarrow), []);
  });

  t.test(`OpenAPI ${version}: every object states whether it allows other fields`, async (t) => {
    t.strictSame(find(document, isImplicitlyOpen), []);
  });

  t.test(`OpenAPI ${version}: only a typed value has a default`, async (t) => {
    t.strictSame(find(document, hasUntypedDefault), []);
  });

  t.test(`OpenAPI ${version}: patterns name only ASCII characters, and have no large repetition counts`, async (t) => {
    t.strictSame(find(document, hasUnportablePattern), []);
  });
}
