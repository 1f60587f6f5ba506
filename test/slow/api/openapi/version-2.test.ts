/** Sends generated requests to every operation of the OpenAPI description on a real node, and checks each response against it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Ajv2020 } from 'ajv/dist/2020.js';
import t from 'tap';
import { parseParams } from '../../../../src/api/methods/parse.js';
import { METHODS } from '../../../../src/api/methods/table.js';
import { startStreamNodes } from '../../../adapters/durable-streams/nodes.js';
import { Client } from '../../../node/cluster.js';
import fc from '../../../support/property.js';

const history = [
  { channels: ['jobs*', 'room.*', 'user:*'], durable: true, presence: true },
  { channels: ['orders:*'], map: {} },
];
const script = `${readFileSync('lua/entry.websocket.lua', 'utf8')}
function on_call(request) return { method = request.method } end`;
const entry = join(t.testdir({ 'entry.lua': script }), 'entry.lua');
const settings = { access: { users: [] }, history, servers: [{ port: 0, bind: '127.0.0.1', entry }] };
const [{ addresses }] = await startStreamNodes(t, { storing: 1, settings });
const url = `http://${addresses.api}`;
const document = await (await fetch(`${url}/v2/openapi.json`)).json();
const call = async (method: string, params: object) =>
  (await fetch(`${url}/v2/${method}`, { method: 'POST', body: JSON.stringify(params) })).json();

const resolve = (node) =>
  node.$ref
    ? node.$ref
        .split('/')
        .slice(1)
        .reduce((at, key) => at[key], document)
    : node;
const schemaOf = (part) => resolve(part).content['application/json'].schema;

/** The published results are open, but this release must send no field that it does not describe. */
const closed = JSON.parse(JSON.stringify(document.components), (_, value) =>
  value?.type === 'object' && value.properties ? { ...value, additionalProperties: false } : value,
);
const ajv = new Ajv2020({ strict: false, validateFormats: false, code: { optimize: false } }).addSchema(
  { components: closed },
  'api',
);
const problemOf = ({ $ref }, value): string | null => (ajv.validate(`api${$ref}`, value) ? null : ajv.errorsText());

/** Values that the node has returned, by the name of the parameter that takes them. They let generated calls succeed. */
const known = { waitSeconds: [0], consumer: ['workers'], channel: ['jobs', 'room.1'] };

function arbitraryOf(reference, name: string, example?: unknown): fc.Arbitrary<unknown> {
  const schema = resolve(reference);
  if (name === 'waitSeconds') return fc.constant(0);
  const likely = [...(known[name] ?? []), ...(example === undefined ? [] : [example])];
  const generated = generate(schema, example);
  return likely.length === 0 ? generated : fc.oneof({ arbitrary: fc.constantFrom(...likely), weight: 4 }, generated);
}

function generate(schema, example): fc.Arbitrary<unknown> {
  const { minimum: min, maximum: max, properties, required = [] } = schema;
  const [type] = [schema.type].flat();
  if (schema.enum) return fc.constantFrom(...schema.enum.filter((value) => value !== null));
  if (schema.anyOf) return fc.oneof(...schema.anyOf.map((one) => generate(one, example)));
  if (type === 'null') return fc.constant(null);
  if (type === 'boolean') return fc.boolean();
  if (type === 'integer') return fc.integer({ min, max });
  if (type === 'number') return fc.double({ min, max, noNaN: true });
  if (type === 'string')
    return schema.pattern && !schema.pattern.includes('\\x')
      ? fc.stringMatching(new RegExp(schema.pattern))
      : fc.string({ unit: 'grapheme' });
  if (type === 'array') return fc.array(arbitraryOf(schema.items, ''), { minLength: schema.minItems, maxLength: 3 });
  if (properties === undefined) return fc.jsonValue({ maxDepth: 2 });
  const fields = Object.entries(properties).map(([name, field]) => [name, arbitraryOf(field, name, example?.[name])]);
  const optional = fc.record(Object.fromEntries(fields), { requiredKeys: [] });
  const usual = fc.record(
    Object.fromEntries(fields.filter(([name]) => required.includes(name) || name in (example ?? {}))),
  );
  return fc.oneof(
    usual,
    fc.tuple(usual, optional).map(([some, more]) => ({ ...some, ...more })),
  );
}

/** Gives the node something to report in every list, and records the values that identify it. */
async function prepare() {
  const client = await Client.open(addresses.clients[1]);
  t.teardown(() => client.close());
  await client.request({ op: 'subscribe', channel: 'room.1' });
  await call('batch', { publishes: ['jobs', 'room.1'].map((channel) => ({ channel, base64: 'AP8=' })) });
  const [{ lease, position }] = (await call('consumers.pull', { channel: 'jobs', consumer: 'workers' })).messages;
  const { connections } = await call('connections.list', {});
  const { id } = await call('traces.start', { channel: 'room.1' });
  Object.assign(known, { leases: [[lease]], position: [position], client: [connections[0].client], id: [id] });
  // With the example's idle timeout, the stream could close before its methods are called.
  const stream = { ...METHODS['streams.create'].example.params, idleCloseSeconds: 0 };
  const { writer } = await call('streams.create', stream);
  Object.assign(known, { writer: [writer] });
  Object.assign(known, { clusterId: [(await call('storage.status', {})).nodes[0].storage.clusterId] });
}
await prepare();

const RUNS = 12;
/** Calls that end what the other calls use go last. */
const isEnding = (path: string): boolean => /delete|disconnect|close|stop/.test(path);
const paths = Object.keys(document.paths).sort((a, b) => Number(isEnding(a)) - Number(isEnding(b)));

t.test('OpenAPI: describes every method that HTTP offers', async (t) => {
  const offered = Object.values(METHODS).filter(({ needsConnection }) => !needsConnection);
  t.strictSame(
    Object.keys(document.paths),
    offered.map(({ name }) => `/v2/${name}`),
  );
});

t.test('OpenAPI: every response to a generated request matches the description', async (t) => {
  const succeeded = new Set<string>();
  for (const path of paths) {
    const { post, get } = document.paths[path];
    const { schema, example } = post.requestBody.content['application/json'];
    const fields = Object.keys(resolve(schema).properties ?? {});
    const damage = fc.oneof(
      { arbitrary: fc.constant(null), weight: 2 },
      fc.tuple(fc.constantFrom('unknown', ...fields), fc.jsonValue({ maxDepth: 1 })),
    );
    const property = fc.property(
      generate(resolve(schema), example),
      damage,
      fc.boolean(),
      async (valid, damaged, prefersGet) => {
        const isDamaged =
          damaged !== null && damaged[0] !== 'waitSeconds' && (damaged[0] !== 'unknown' || damaged[1] !== null);
        const params = isDamaged ? { ...valid, [damaged[0]]: damaged[1] } : valid;
        const operation = get && prefersGet && !isDamaged ? get : post;
        const response = await (operation === get
          ? fetch(`${url}${path}?${new URLSearchParams(params)}`)
          : fetch(url + path, { method: 'POST', body: JSON.stringify(params) }));
        const body = await response.json();
        const problem = problemOf(schemaOf(operation.responses[response.status]), body);
        if (problem !== null || response.status === 500) throw new Error(`${path}: ${problem ?? body.error.message}`);
        if (response.ok) succeeded.add(path);
        if (response.ok && problemOf(schema, params) !== null)
          throw new Error(`${path} accepted ${JSON.stringify(params)}`);
      },
    );
    await fc.assert(property, {
      numRuns: RUNS,
      endOnFailure: true,
      examples: [
        [
          {
            ...example,
            ...Object.fromEntries(
              Object.keys(example).flatMap((name) =>
                known[name] && !path.includes('/map.') ? [[name, known[name][0]]] : [],
              ),
            ),
          },
          null,
          false,
        ],
      ],
    });
  }
  // These need a node that is missing, or a snapshot that no other call has replaced.
  const needMore = /storage\.(forget|remove|backup\.read|snapshot\.take)/;
  t.strictSame(
    paths.filter((path) => !succeeded.has(path) && !needMore.test(path)),
    [],
    'each method succeeded at least once',
  );
});

const POSITION = '1k2f9x-3:57';
const TEXTS = ['', 'x', '0', '-20', '7', 'a b', 'a\u0001', 'x'.repeat(256), POSITION];
const SAMPLES = [undefined, null, true, -1, 0, 1, 1002, 1005, 2000, {}, [], ['x'], [POSITION], ...TEXTS];
/** The refusals that depend on the state of the cluster, which no schema can describe. */
const DEPENDS_ON_STATE =
  /durable|is not a (position of|map|script)|has no (history|presence)|matches no rule|no node (with|has)|cannot (back up|record|remove)|needs an expiry/;

t.test('OpenAPI: the description allows the same parameters as the node', async (t) => {
  const [differences, tried] = [new Set<string>(), new Set<string>()];
  for (const path of paths) {
    const name = path.slice('/v2/'.length);
    const { schema, example } = document.paths[path].post.requestBody.content['application/json'];
    const usual = 'waitSeconds' in example ? { ...example, waitSeconds: 0 } : example;
    const fields = Object.keys(resolve(schema).properties ?? {}).filter((field) => field !== 'waitSeconds');
    const variants = fields.flatMap((field) => {
      // Many methods share a parameter, so only its first use gets all samples.
      const declaration = JSON.stringify([field, resolve(schema).properties[field]]);
      const samples = tried.has(declaration) ? [undefined, null, 'x'] : SAMPLES;
      tried.add(declaration);
      return samples.map((value) => ({ ...usual, [field]: value }));
    });
    if (name === 'batch')
      variants.push({ publishes: [{ channel: 'a', data: 1, wait: null }] }, { publishes: [{ channel: 'a' }] });
    for (const text of new Set([{}, ...variants].map((params) => JSON.stringify(params)))) {
      const params = JSON.parse(text);
      const isAllowed = problemOf(schema, params) === null;
      const method = METHODS[name];
      // Most invalid parameters need no request.
      if (!isAllowed && parseParams(method, method.keepSource?.(params, () => text) ?? params) instanceof Error)
        continue;
      const { error } = await call(name, params);
      const isRefused = error?.code === 'invalid_argument';
      if (isAllowed && isRefused && !DEPENDS_ON_STATE.test(error.message))
        differences.add(`${name} refuses ${text.slice(0, 200)}: ${error.message}`);
      // The node also accepts an empty list for an object, which is how PHP encodes an empty one.
      if (!isAllowed && error === undefined && !text.includes('"context":[]'))
        differences.add(`${name} accepts ${text.slice(0, 200)}`);
    }
  }
  t.strictSame([...differences], []);
});
