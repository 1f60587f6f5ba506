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

for (const [version, document] of Object.entries({ 1: version1OpenApi('1.0.0'), 2: openApi('1.0.0') })) {
  // OpenAPI Generator's Go client does not compile if such a union has a default value.
  t.test(`OpenAPI ${version}: no integer is a union of ranges`, async (t) => {
    t.strictSame(find(document, isUnionOfIntegers), []);
  });

  t.test(`OpenAPI ${version}: only conditions use "not", for which generators create types`, async (t) => {
    t.strictSame(find(document, isNegated), []);
  });
}
