/** Generates the part of docs/reference/api.md that describes the methods and events. `npm run docs` writes it. */
import type { EventDeclaration } from '../methods/declaration.js';
import { EVENTS, METHODS, type Method } from '../methods/table.js';
import { fromZod, type Schema } from './json-schema.js';

/** Everything after this line of the page is generated. */
const MARKER = '<!-- The rest of this page is generated from src/api/methods by `npm run docs`. -->';

/** A method belongs to the first section that matches its name. The last section takes all others. */
const SECTIONS: readonly (readonly [title: string, names: RegExp, introduction?: string])[] = [
  ['Publishing', /^(publish|broadcast|batch|routes\.)/],
  ['Reading channels', /^(history|presence|channels\..*)$/],
  ['Subscriptions', /^((un)?subscribe|presence\.)/, 'Messages arrive as [events](#websocket-events).'],
  [
    'Connections',
    /^connections\./,
    'A client ID is a decimal number that is unique in the cluster. It is always a string, because it is too large for a double-precision float. Scripts get it from `conn:client_id()`.',
  ],
  ['Tokens', /^tokens\./],
  [
    'Named consumers',
    /^consumers\./,
    '[Named consumers](../consumers.md) explains these methods. They respond after all replicas have synced the change. They fail with `invalid_argument` for a channel that is not durable, and with `not_ready` while the channel is unavailable or the cluster has [older nodes](../upgrading.md#clusters-with-older-nodes).',
  ],
  ['Maps', /^map\./],
  [
    'Queue',
    /^queues\./,
    'Scripts send values to your backend with [`mix.queue.push`](lua.md#mixqueuepush). Each node has its own in-memory queue, so a reader must connect to every node. With `--workers`, one connection receives the values of all worker processes on that machine, and the limits apply to each process.\n\nDuring a graceful shutdown, readers stay connected until the last client has left, so they receive values pushed from `on_close`. Values that remain in the queue are lost, and the node logs their number for each topic.',
  ],
  ['Troubleshooting clients', /^(refusals|traces)\./],
  ['Storage', /^storage\./],
  ['Cluster status', /./],
];

/** Returns `page` with its generated part replaced. */
export function withGeneratedReference(page: string): string {
  const sections = SECTIONS.map((section) => ({
    title: section[0],
    introduction: section[2],
    methods: Object.values(METHODS).filter(({ name }) => SECTIONS.find(([, names]) => names.test(name)) === section),
  })).filter(({ methods }) => methods.length > 0);
  const index = sections.map(({ title, methods }) => [title, methods.map(({ name }) => link(name)).join(', ')]);
  const blocks = [
    page.slice(0, page.indexOf(MARKER)) + MARKER,
    '## Methods',
    table(['Topic', 'Methods'], index),
    ...sections.flatMap(({ title, introduction, methods }) => [
      `## ${title}`,
      introduction,
      ...methods.flatMap(describeMethod),
    ]),
    '## WebSocket events',
    'An event is a JSON-RPC notification, whose `method` is the name of the event and whose `params` has the fields below.',
    ...Object.entries(EVENTS).flatMap(([name, event]) => describeEvent(name, event)),
  ];
  return `${blocks.filter((block) => block).join('\n\n')}\n`;
}

const link = (name: string): string => `[${name}](#${name.replaceAll('.', '').toLowerCase()})`;
const code = (value: unknown): string => `\`${value}\``;

function table(heading: readonly string[], rows: readonly (readonly string[])[]): string | undefined {
  if (rows.length === 0) return undefined;
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`;
  return [line(heading), `|${'---|'.repeat(heading.length)}`, ...rows.map(line)].join('\n');
}

function describeMethod(method: Method): (string | undefined)[] {
  const { name, summary, details, roles, kind, channels, needsConnection, errors = {} } = method;
  const facts = [
    `Role: ${roles.map(code).join(' or ')}.`,
    channels === undefined && 'Refused for users with `channels` patterns.',
    needsConnection ? 'WebSocket only.' : kind === 'read' && 'Also accepts `GET`.',
  ];
  return [
    `### ${name}`,
    summary,
    details,
    facts.filter((fact) => fact).join(' '),
    table(['Parameter', 'Type', 'Description'], rows(fromZod(method.params), '', true)),
    table(['Result field', 'Type', 'Description'], rows(fromZod(method.result))),
    table(
      ['Error', 'Condition'],
      Object.entries(errors).map(([error, condition]) => [code(error), condition]),
    ),
    exampleOf(method),
  ];
}

function describeEvent(name: string, { summary, params }: EventDeclaration): (string | undefined)[] {
  return [`### ${name} event`, summary, table(['Field', 'Type', 'Description'], rows(fromZod(params)))];
}

function exampleOf({ name, needsConnection, example: { params, result } }: Method): string {
  const [request, response] = [JSON.stringify(params), JSON.stringify(result)];
  if (needsConnection)
    return `\`\`\`text\n> {"jsonrpc":"2.0","method":"${name}","params":${request},"id":1}\n< {"jsonrpc":"2.0","result":${response},"id":1}\n\`\`\``;
  return `\`\`\`console\n$ curl http://127.0.0.1:6789/v2/${name} --json '${request}'\n${response}\n\`\`\``;
}

/** Returns a row for each field. The fields of nested objects follow their parent, except in parameters. */
function rows({ properties = {}, required = [] }: Schema, prefix = '', isParameter = false): string[][] {
  return Object.entries(properties).flatMap(([name, field]) => {
    const type = typeOf(field, isParameter) + (required.includes(name) ? '' : ', optional');
    const hasDefault = field.default !== undefined && field.default !== '';
    const description = `${field.description ?? ''}${hasDefault ? ` The default is ${code(JSON.stringify(field.default))}.` : ''}`;
    const inner = field.anyOf?.[0] ?? field;
    const nested = isParameter ? [] : rows(inner.items ?? inner, `${prefix}${name}${inner.items ? '[]' : ''}.`);
    return [[code(prefix + name), type, description], ...nested];
  });
}

function typeOf(schema: Schema, withRange: boolean): string {
  const { anyOf, items, minimum, maximum, type = 'any JSON value' } = schema;
  if (anyOf) return [...new Set(anyOf.map((one) => typeOf(one, withRange)))].join(' or ');
  if (Array.isArray(schema.enum)) return schema.enum.map((value) => code(JSON.stringify(value))).join(', ');
  const number = (value: unknown): string => Number(value).toLocaleString('en-US');
  if (items)
    return `${typeOf(items, false)}[]${withRange && schema.maxItems ? ` of up to ${number(schema.maxItems)}` : ''}`;
  const range = withRange && maximum !== undefined ? ` from ${number(minimum)} to ${number(maximum)}` : '';
  return [type].flat().join(' or ') + range;
}
