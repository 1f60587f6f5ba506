/** Builds the OpenAPI 3.1 document from the method list, the schemas and the error table. */
import { ERRORS } from '../../errors.js';
import { PUBLISH_PATH } from '../http/publish-route.js';
import { API_METHODS, type Call } from '../methods.js';
import { CHANNEL } from './json-schema.js';
import {
  describeMethod,
  ERROR_ENVELOPE,
  type MethodDescription,
  PUBLISH_REQUEST,
  PUBLISH_RESPONSE,
  READINESS,
  resultEnvelope,
} from './method-schemas.js';

export function openApi(version: string): object {
  const paths: Record<string, object> = { [PUBLISH_PATH]: { post: publishOperation() } };
  for (const call of API_METHODS) {
    if (call.http === null) continue;
    const path = call.http.path.replace('*', '{channel}');
    paths[path] = { ...paths[path], [call.http.verb.toLowerCase()]: operation(call) };
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'lumesh',
      version,
      license: { name: 'MIT', identifier: 'MIT' },
      description:
        'Publish to clients and inspect a lumesh cluster. Any node serves requests for the entire cluster. If users are configured, authenticate with HTTP Basic or `Authorization: Bearer name:password`.',
    },
    servers: [{ url: '/' }],
    security: [{}, { basic: [] }, { bearer: [] }],
    paths: { ...paths, ...operatorPaths() },
    components: {
      securitySchemes: {
        basic: { type: 'http', scheme: 'basic' },
        bearer: { type: 'http', scheme: 'bearer', description: 'The token is name:password.' },
      },
      schemas: { Error: ERROR_ENVELOPE, PublishRequest: PUBLISH_REQUEST, PublishResponse: PUBLISH_RESPONSE },
    },
  };
}

function publishOperation(): object {
  const example = { channel: 'user:1001', data: { text: 'Hello' } };
  return {
    operationId: 'publish',
    summary: 'Publish a message to a channel.',
    description: 'Requires the "write" role.',
    requestBody: body({ $ref: '#/components/schemas/PublishRequest' }, example),
    responses: {
      200: { description: 'The message was published.', ...content({ $ref: '#/components/schemas/PublishResponse' }) },
      ...errorResponses(),
    },
  };
}

function operation(call: Call): object {
  const { summary, query, body: request, example, result } = describeMethod(call.method);
  return {
    operationId: call.method,
    summary,
    description: `Requires the "${call.role}" role. WebSocket method: \`${call.method}\`.`,
    ...parameters(call, query),
    ...(request === undefined ? {} : { requestBody: body(request, example) }),
    responses: {
      200: { description: 'Success.', ...content(resultEnvelope(result)) },
      ...errorResponses(),
    },
  };
}

/** Returns one response per HTTP status in the error table, listing the errors that use it. */
function errorResponses(): Record<string, object> {
  const byStatus = new Map<number, string[]>();
  for (const { status, code, cure } of Object.values(ERRORS)) {
    byStatus.set(status, [...(byStatus.get(status) ?? []), `${code}: ${cure}`]);
  }
  const responses: Record<string, object> = {};
  for (const [status, lines] of byStatus) {
    responses[status] = { description: lines.join(' '), ...content({ $ref: '#/components/schemas/Error' }) };
  }
  return responses;
}

function operatorPaths(): Record<string, object> {
  const page = (operationId: string, summary: string, responses: object) => ({
    get: { operationId, summary, responses },
  });
  const readiness = content(READINESS);
  const metrics = { description: 'Prometheus text format.', content: { 'text/plain': { schema: { type: 'string' } } } };
  const alive = {
    description: 'The process is alive.',
    ...content({ type: 'object', properties: { alive: { type: 'boolean', enum: [true] } }, required: ['alive'] }),
  };
  return {
    '/healthz': page('healthz', 'Check that the process is alive.', { 200: alive }),
    '/readyz': page('readyz', 'Check that the node has joined the cluster, loaded its scripts and is not draining.', {
      200: { description: 'Ready.', ...readiness },
      503: { description: 'The node is not ready.', ...readiness },
    }),
    '/metrics': page('metrics', 'Get Prometheus metrics.', { 200: metrics }),
  };
}

function parameters({ http }: Call, schemas: MethodDescription['query'] = {}): object {
  const channel = { name: 'channel', in: 'path', required: true, schema: CHANNEL, example: 'user:1001' };
  // Only a required query parameter declares an example.
  const query = Object.entries(schemas).map(([name, declared]) => {
    const { example, ...schema } = declared as { readonly example?: string };
    return { name, in: 'query', schema, ...(example === undefined ? {} : { required: true, example }) };
  });
  const all = http?.path.includes('*') ? [channel, ...query] : query;
  return all.length === 0 ? {} : { parameters: all };
}

function body(schema: object, example: unknown): object {
  return { required: true, content: { 'application/json': { schema, example } } };
}

function content(schema: object): object {
  return { content: { 'application/json': { schema } } };
}
