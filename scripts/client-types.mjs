/**
 * Generates the parameter and result types of the backend clients from the OpenAPI description of the API. It supports
 * only the JSON Schema constructs that this description uses, and fails on any other.
 */
import { writeFileSync } from 'node:fs';

const NOTICE = 'Generated from the OpenAPI description by `npm run docs`. Do not edit.';
const PYTHON_KEYWORDS = ['as', 'async', 'class', 'from', 'global', 'import', 'in', 'is', 'pass', 'with'];

const pascalCase = (name) => name.replace(/(?:^|\.)(.)/g, (_, letter) => letter.toUpperCase());
const snakeCase = (name) =>
  PYTHON_KEYWORDS.includes(name) ? `${name}_` : name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
const distinct = (values) => [...new Set(values)];

/** The API accepts null for an omitted parameter, but the clients have their own way to omit one. */
function withoutNull({ anyOf, type, ...schema }) {
  if (anyOf) return { ...schema, anyOf: anyOf.filter((member) => member.type !== 'null') };
  return { ...schema, type: Array.isArray(type) ? type[0] : type };
}

/** The named types of the API. Each is a list of fields, and comes after the types that it uses. */
class Model {
  objects = new Map();

  constructor({ paths, components }) {
    this.schemas = components.schemas;
    this.typeOf({ $ref: 'ApiError' });
    this.methods = Object.entries(paths)
      .filter(([path, { post }]) => path.startsWith('/v2/') && post)
      .map(([path, { post }]) => {
        const name = path.slice('/v2/'.length);
        const typeOf = ({ content }, suffix) =>
          this.typeOf(content['application/json'].schema, pascalCase(name) + suffix);
        return {
          name,
          summary: post.summary,
          isRepeatable: post['x-retry-safe'] === true,
          result: typeOf(post.responses[200], 'Result'),
          params: typeOf(post.requestBody, 'Params'),
        };
      });
  }

  /** Converts a schema to `{object}`, `{union}`, `{list}`, `{record}`, `{literals}` or `{primitive}`. */
  typeOf(schema, name) {
    if (schema.$ref) {
      const target = schema.$ref.split('/').at(-1);
      return this.typeOf(this.schemas[target], target);
    }
    if (schema.properties) return this.objectOf(schema, name);
    const members =
      schema.anyOf ?? schema.oneOf ?? (Array.isArray(schema.type) && schema.type.map((type) => ({ ...schema, type })));
    if (members) {
      const nameOf = (member) => (member.required?.includes('error') ? `${name}Error` : name);
      return { union: members.map((member) => this.typeOf(member, nameOf(member))) };
    }
    if (schema.type !== 'null' && (schema.enum || 'const' in schema))
      return { literals: (schema.enum ?? [schema.const]).filter((value) => value !== null) };
    if (schema.type === 'array') return { list: this.typeOf(schema.items ?? {}, `${name}Item`) };
    if (schema.type === 'object') {
      const values = schema.additionalProperties;
      return values === false
        ? this.objectOf(schema, name)
        : { record: this.typeOf(values?.type || values?.anyOf ? values : {}, `${name}Value`) };
    }
    if (schema.allOf || schema.not) throw new Error(`cannot generate ${name}: allOf and not are not supported`);
    return { primitive: schema.type ?? 'any' };
  }

  objectOf({ properties = {}, required = [] }, name) {
    // A Python class of parameters names its result, which must therefore come first, even if another method uses them earlier.
    const result = name.replace(/Params$/, 'Result');
    if (result !== name && result in this.schemas) this.typeOf({ $ref: result });
    const prefix = name.replace(/(Params|Result)$/, (suffix) => (suffix === 'Params' ? suffix : ''));
    const fields = Object.entries(properties).map(([key, schema]) => ({
      key,
      type: this.typeOf(name.endsWith('Params') ? withoutNull(schema) : schema, prefix + pascalCase(key)),
      isRequired: required.includes(key),
      description: schema.description,
    }));
    const existing = this.objects.get(name);
    if (existing && JSON.stringify(existing) !== JSON.stringify(fields))
      throw new Error(`two different types are named ${name}`);
    this.objects.set(name, fields);
    return { object: name };
  }
}

function typescriptType(type) {
  if (type.union) return distinct(type.union.map(typescriptType)).join(' | ');
  if (type.list) return `Array<${typescriptType(type.list)}>`;
  if (type.record) return `Record<string, ${typescriptType(type.record)}>`;
  if (type.literals) return type.literals.map((value) => JSON.stringify(value)).join(' | ');
  return type.object ?? { integer: 'number', any: 'unknown' }[type.primitive] ?? type.primitive;
}

function typescript({ objects, methods }) {
  const comment = (text) => (text ? `  /** ${text.replaceAll('*/', '*\\/')} */\n` : '');
  const field = ({ key, type, isRequired, description }) =>
    `${comment(description)}  ${key}${isRequired ? `: ${typescriptType(type)}` : `?: ${typescriptType(type)} | undefined`};\n`;
  const declarations = [...objects].map(([name, fields]) =>
    fields.length === 0
      ? `export type ${name} = Record<string, never>;\n`
      : `export interface ${name} {\n${fields.map(field).join('')}}\n`,
  );
  const entries = methods.map(
    ({ name, summary, params, result }) =>
      `${comment(summary)}  "${name}": { params: ${typescriptType(params)}; result: ${typescriptType(result)} };\n`,
  );
  return [`/** ${NOTICE} */\n`, ...declarations, `export interface Methods {\n${entries.join('')}}\n`].join('\n');
}

function repeatableMethods({ methods }) {
  const names = methods.filter(({ isRepeatable }) => isRepeatable).map(({ name }) => `  "${name}",\n`);
  return `/** ${NOTICE} */

/** The methods for which executing a call twice has the same effect as executing it once. */
export const REPEATABLE_METHODS: ReadonlySet<string> = new Set([\n${names.join('')}]);
`;
}

function pythonType(type) {
  if (type.union) return distinct(type.union.map(pythonType)).join(' | ');
  if (type.list) return `list[${pythonType(type.list)}]`;
  if (type.record) return `dict[str, ${pythonType(type.record)}]`;
  if (type.literals)
    return `Literal[${type.literals.map((value) => (typeof value === 'boolean' ? pascalCase(String(value)) : JSON.stringify(value))).join(', ')}]`;
  const primitives = { string: 'str', integer: 'int', number: 'float', boolean: 'bool', null: 'None', any: 'Any' };
  return type.object ?? primitives[type.primitive];
}

function python({ objects, methods }) {
  const docstring = (text) => (text ? `    """${text.replace(/[\\"]/g, '\\$&')}"""\n` : '');
  const classes = [...objects].map(([name, fields]) => {
    const method = methods.find(({ params }) => params.object === name);
    const lines = fields.map(({ key, type, isRequired, description }) => {
      const own = pythonType(type);
      // `None` is a valid payload, so it cannot also stand for an omitted one.
      const absent =
        own === 'Any' && name.includes('Params') ? 'Any = OMITTED' : `${own.replace(/ \| None$/, '')} | None = None`;
      return `    ${snakeCase(key)}: ${isRequired ? own : absent}\n${docstring(description)}`;
    });
    const hasPayload = ['data', 'base64'].every((wanted) => fields.some(({ key }) => key === wanted));
    if (!method) return `class ${name}${hasPayload ? '(Payload)' : ''}:\n${lines.join('') || '    pass\n'}`;
    const attributes = `    _method = "${method.name}"\n    _is_repeatable = ${method.isRepeatable ? 'True' : 'False'}\n`;
    return `class ${name}(Params[${pythonType(method.result)}]):\n${docstring(method.summary)}\n${attributes}${lines.join('')}`;
  });
  return `"""The parameters and results of the API's methods. ${NOTICE}"""

from dataclasses import dataclass
from typing import Any, Literal

from ._codec import OMITTED, Params
from ._payload import Payload
${classes.map((text) => `\n\n@dataclass(frozen=True, kw_only=True)\n${text}`).join('')}`;
}

/** Returns the content of each generated file by its path in the repository. */
export function clientTypes(description) {
  const model = new Model(description);
  return {
    'clients/typescript/src/generated/api.ts': typescript(model),
    'clients/typescript/src/generated/repeatable.ts': repeatableMethods(model),
    'clients/python/src/lumesh_client/api.py': python(model),
  };
}

if (process.argv[1] === import.meta.filename) {
  const { exactOpenApi } = await import('../dist/src/api/openapi/openapi.js');
  for (const [path, content] of Object.entries(clientTypes(exactOpenApi('')))) writeFileSync(path, content);
}
