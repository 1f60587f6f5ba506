/** Tests the rules that hold for every method of the table, and the dispatcher that runs them. */
import t from 'tap';
import { parseParams } from '../../../src/api/methods/parse.js';
import { EVENTS, METHODS } from '../../../src/api/methods/table.js';
import { fromZod, mapSchemas } from '../../../src/api/openapi/json-schema.js';
import { MeshError } from '../../../src/errors.js';
import fc from '../../support/property.js';
import { inProcess } from '../in-process.js';

const methods = Object.values(METHODS);

t.test('Method table: every example is a valid call with a valid result', async (t) => {
  const { call } = inProcess();
  for (const { name, example, result } of methods) {
    t.strictSame(result.parse(example.result), example.result, `${name}: result`);
    t.equal((await call(name, example.params)).error, undefined, `${name}: params`);
  }
});

t.test('Method table: every method refuses an unknown field and names it', async (t) => {
  const { call } = inProcess();
  for (const { name, example } of methods)
    t.match(
      await call(name, { ...example.params, extra: 1 }),
      { error: { code: 'invalid_argument', field: 'extra', retry: false } },
      name,
    );
});

t.test('Method table: names are full words in camel case, and lists have cursors', async (t) => {
  const names = new Set<string>();
  for (const schema of [
    ...methods.flatMap(({ params, result }) => [params, result]),
    ...Object.values(EVENTS).map(({ params }) => params),
  ])
    mapSchemas(fromZod(schema), (one) => {
      for (const name of Object.keys(one.properties ?? {})) names.add(name);
      return one;
    });
  const otherNames = ['nodeId', 'clientId', 'seconds', 'ms', 'after', 'next', 'why'];
  t.strictSame(
    [...names].filter((name) => !/^[a-z]{2}[a-zA-Z0-9]*$/.test(name) || otherNames.includes(name)),
    [],
  );
  for (const { name, params, result } of methods.filter(({ name }) => name.endsWith('.list')))
    t.ok(params.shape.limit && params.shape.cursor && result.shape.nextCursor, name);
});

t.test('publish: the quick validator agrees with the schema', async (t) => {
  const odd = fc.oneof(fc.jsonValue({ maxDepth: 1 }), fc.constantFrom('', 'a b', '\ud800', 'x'.repeat(256), '-1'));
  const usually = (...values: unknown[]) => fc.oneof({ arbitrary: fc.constantFrom(...values), weight: 6 }, odd);
  const fields = {
    channel: usually('a', 'ü:1'),
    data: usually('', 'Hello'),
    idempotencyKey: usually('k'),
    exclude: usually('6442450944000000001'),
    ifPosition: usually('0', 'a-1:7'),
    wait: usually(true, false),
  };
  const stray = fc.oneof(
    { arbitrary: fc.constant({}), weight: 8 },
    fc.constantFrom({ base64: 'AA==' }, { other: true }),
  );
  const { params, parseQuickly } = METHODS.publish;
  let accepted = 0;
  await fc.assert(
    fc.property(fc.record(fields, { requiredKeys: ['channel', 'data'] }), stray, (known, extra) => {
      const quick = parseQuickly({ ...known, ...extra });
      if (quick === null) return true;
      accepted++;
      const slow = parseParams({ params }, { ...known, ...extra });
      return (
        !(slow instanceof MeshError) && Object.keys({ ...quick, ...slow }).every((name) => quick[name] === slow[name])
      );
    }),
    { numRuns: 1000 },
  );
  t.ok(accepted > 200 && accepted < 900, `${accepted} of 1000 inputs took the quick path`);
});

t.test('batch: the quick validator leaves every invalid batch to the schema', async (t) => {
  const { params, parseQuickly } = METHODS.batch;
  const item = { channel: 'a', data: 'b', idempotencyKey: 'c' };
  const valid = { publishes: [item, { ...item, wait: false }] };
  t.strictSame(JSON.parse(JSON.stringify(parseQuickly(valid))), parseParams({ params }, valid));
  t.equal(parseQuickly({ ...valid, other: 1 }), null);
  for (const publishes of [item, [], Array(1001).fill(item), [item, null], [item, { ...item, erases: ['a-1:7'] }]])
    t.equal(parseQuickly({ publishes }), null);
});

t.test('Dispatcher: a bug in a handler fails one call, and is logged and counted', async (t) => {
  const { call, mesh } = inProcess();
  mesh.admin['links.list'] = () => {
    throw new TypeError('secret detail');
  };
  // A result that cannot be encoded arrives in a later callback, outside the call.
  mesh.admin['events.list'] = (_, done) => setImmediate(() => done({ events: 1n }));
  for (const name of ['links.list', 'events.list']) {
    const { error } = await call(name, {});
    t.match(error, { code: 'internal', retry: false });
    t.notMatch(error.message, 'secret');
  }
  t.equal(mesh.counted.get('internal_errors_total'), 2);
  t.match(mesh.errors, [/internal error/, /internal error/]);
  t.ok((await call('version', {})).result);
});
