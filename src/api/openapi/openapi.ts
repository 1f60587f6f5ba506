/** Builds the OpenAPI 3.1 description of version 2 from the method table. */
import { ERRORS } from '../../errors.js';
import { quoteRoles } from '../auth/authenticator.js';
import { apiError } from '../methods/error.js';
import { METHODS, type Method } from '../methods/table.js';
import { jsonContent, preamble, SECURITY_SCHEMES } from './common.js';
import { withGeneratorHints } from './generator-hints.js';
import { fromZod, mapSchemas, type Schema, withNullableOptions, withoutLinks } from './json-schema.js';

/** The statuses that no named error uses. */
const PROTOCOL_ERRORS = { 421: 'The Host header is not allowed (`api.hosts`).' };

/** Collects the schemas that have a title as components, so that generated clients have one type for each. */
class Components {
  readonly schemas: Record<string, Schema> = {};

  refer(schema: Schema): Schema {
    return mapSchemas(schema, ({ title, description, ...rest }) => {
      const described = description === undefined ? {} : { description: withoutLinks(description) };
      if (title === undefined) return { ...rest, ...described };
      this.schemas[title] = rest;
      return { $ref: `#/components/schemas/${title}`, ...described };
    });
  }
}

export const openApi = (version: string): object => withGeneratorHints(exactOpenApi(version));

/** The description without adjustments for other generators. The types of lumesh-client are generated from it. */
export function exactOpenApi(version: string): object {
  const components = new Components();
  const methods = Object.values(METHODS).filter(({ needsConnection }) => !needsConnection);
  const error = components.refer({
    title: 'ErrorResponse',
    type: 'object',
    properties: { error: fromZod(apiError) },
    required: ['error'],
  });
  const responses = Object.entries(errorDescriptions()).map(([status, description]) => [
    `Error${status}`,
    { description, ...jsonContent(error) },
  ]);
  const paths = methods.map((method) => [`/v2/${method.name}`, operationsOf(method, components)]);
  return {
    ...preamble(
      version,
      'Publishes to clients, and inspects a lumesh cluster. A parameter that is null counts as omitted. The maximum lengths of names, keys and IDs are in bytes of UTF-8.',
    ),
    tags: [...new Set(methods.map(tagOf))].sort().map((name) => ({ name, description: `The methods for ${name}.` })),
    paths: Object.fromEntries(paths),
    components: {
      securitySchemes: SECURITY_SCHEMES,
      responses: Object.fromEntries(responses),
      schemas: components.schemas,
    },
  };
}

const tagOf = ({ name }: Method): string =>
  name.includes('.') ? name.split('.')[0] : name === 'version' ? 'nodes' : 'messages';

function errorDescriptions(): Record<string, string> {
  const descriptions: Record<string, string> = { ...PROTOCOL_ERRORS };
  for (const [name, { status, cure }] of Object.entries(ERRORS))
    descriptions[status] = `${descriptions[status] ?? ''} \`${name}\`: ${cure}`.trimStart();
  return descriptions;
}

function operationsOf(method: Method, components: Components): object {
  const { name, summary, details = '', roles, kind, example } = method;
  const title = name.replace(/(?:^|\.)(.)/g, (_, first: string) => first.toUpperCase());
  const params = fromZod(method.params);
  const result = components.refer({ ...fromZod(method.result), title: `${title}Result` });
  const errors = Object.keys(errorDescriptions()).map((status) => [
    status,
    { $ref: `#/components/responses/Error${status}` },
  ]);
  const common = {
    summary: withoutLinks(summary),
    description: withoutLinks(`Requires the role ${quoteRoles(roles)}.\n\n${details}`).trim(),
    tags: [tagOf(method)],
    'x-retry-safe': kind !== 'write',
    responses: {
      200: { description: 'Success.', ...jsonContent(result, example.result) },
      ...Object.fromEntries(errors),
    },
  };
  const body = jsonContent(
    components.refer({ ...mapSchemas(params, withNullableOptions), title: `${title}Params` }),
    example.params,
  );
  const post = { operationId: name, ...common, requestBody: { required: params.required !== undefined, ...body } };
  if (kind !== 'read') return { post };
  const parameters = Object.entries(params.properties ?? {}).map(([field, property]) => {
    const { description, ...schema } = components.refer(property);
    return {
      name: field,
      in: 'query',
      description,
      required: params.required?.includes(field) ?? false,
      schema,
      example: example.params[field],
    };
  });
  return { post, get: { operationId: `${name}.query`, ...common, parameters } };
}
