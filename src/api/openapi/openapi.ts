/** The OpenAPI 3.1 description of the HTTP API, made from the list of calls, their schemas and the error table. */
import { ERRORS } from '../../errors.js';
import { PUBLISH_PATH } from '../http/publish-route.js';
import { API_METHODS, type Call } from '../methods.js';
import { CHANNEL } from './json-schema.js';
import {
  ERROR_ENVELOPE,
  EXAMPLES,
  PUBLISH_REQUEST,
  PUBLISH_RESPONSE,
  QUERIES,
  READINESS,
  REQUESTS,
  RESULTS,
  resultEnvelope,
} from './method-schemas.js';

const SUMMARIES: Readonly<Record<string, string>> = {
  'mesh.publish': 'Publish to a channel, in the CONNMIX request format.',
  'mesh.broadcast': 'Publish the same data to several channels.',
  'mesh.send': 'Send to one client, on whichever node it is.',
  'conn.call': 'Call a function of one connection, on whichever node it is.',
  'mesh.trace': 'Publish one message, and say which way it went, with times.',
  nodes: 'The members of the mesh, as this node sees them.',
  channel: 'Where a channel’s subscribers are, and where a publish would go.',
  history: 'What is kept of a channel with history.',
  presence: 'Who is on a channel with presence.',
  links: 'Who reaches whom, as each node sees it.',
  traffic: 'The busiest channels, counted while somebody asks.',
  scripts: 'The Lua scripts of each node: versions, memory, errors.',
  queues: 'What waits in the topics of mix.queue, and who takes it.',
  events: 'What happened lately in the mesh.',
  channels: 'The channels that have subscribers, a page at a time.',
  connections: 'The clients that are connected, a page at a time.',
  'connections.close': 'Close the connections of a user, of a channel, or from an address.',
  version: 'What runs here.',
};

export function openApi(version: string): object {
  const paths: Record<string, object> = { [PUBLISH_PATH]: { post: publishOperation() } };
  for (const call of API_METHODS) {
    if (call.http === null) continue;
    paths[call.http.path.replace('*', '{channel}')] = { [call.http.verb.toLowerCase()]: operation(call) };
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'lumesh',
      version,
      license: { name: 'MIT', identifier: 'MIT' },
      description:
        'Push to WebSocket and TCP clients of a mesh. Any node answers for the whole mesh. Where users are configured, calls need HTTP Basic, or `Authorization: Bearer name:password`.',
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
    description: 'Needs the role "write".',
    requestBody: body({ $ref: '#/components/schemas/PublishRequest' }, example),
    responses: {
      200: { description: 'The message was published.', ...content({ $ref: '#/components/schemas/PublishResponse' }) },
      ...errorResponses(),
    },
  };
}

function operation(call: Call): object {
  const request = REQUESTS[call.method];
  return {
    operationId: call.method,
    summary: SUMMARIES[call.method],
    description: `Needs the role "${call.role}". Over the WebSocket API: \`${call.method}\`.`,
    ...parameters(call),
    ...(request === undefined ? {} : { requestBody: body(request, EXAMPLES[call.method]) }),
    responses: {
      200: { description: 'Done.', ...content(resultEnvelope(RESULTS[call.method])) },
      ...errorResponses(),
    },
  };
}

/** One response per status that the error table has, naming the errors behind it. */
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
    description: 'It lives.',
    ...content({ type: 'object', properties: { alive: { type: 'boolean', enum: [true] } }, required: ['alive'] }),
  };
  return {
    '/healthz': page('healthz', 'Whether the process lives.', { 200: alive }),
    '/readyz': page('readyz', 'Whether the node delivers: joined, scripts loaded, not draining.', {
      200: { description: 'Ready.', ...readiness },
      503: { description: 'Not ready, and why.', ...readiness },
    }),
    '/metrics': page('metrics', 'Numbers for Prometheus.', { 200: metrics }),
  };
}

function parameters({ method, http }: Call): object {
  const channel = { name: 'channel', in: 'path', required: true, schema: CHANNEL, example: 'user:1001' };
  const query = Object.entries(QUERIES[method] ?? {}).map(([name, schema]) => ({ name, in: 'query', schema }));
  const all = http?.path.includes('*') ? [channel, ...query] : query;
  return all.length === 0 ? {} : { parameters: all };
}

function body(schema: object, example: unknown): object {
  return { required: true, content: { 'application/json': { schema, example } } };
}

function content(schema: object): object {
  return { content: { 'application/json': { schema } } };
}
