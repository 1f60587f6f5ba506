/** `POST /v1/publish`: payload fidelity, validation, access control, and positions on a real node. */
import t from 'tap';
import { PLAIN_PUBLISH } from '../../../src/api/v1/messaging.js';
import { startNode } from '../../node/cluster.js';
import fc from '../../support/property.js';
import { inProcess } from '../in-process.js';
import { live } from '../live.js';

t.test('POST /v1/publish: delivers a string as text and other JSON exactly as written', async (t) => {
  const { answer, mesh } = await live(t);
  const published = async (body: string): Promise<string> => {
    const [status, text] = await answer('/v1/publish', body);
    if (status !== 200) throw new Error(`${body} was refused: ${text}`);
    return Buffer.from(mesh.published.at(-1)!.data).toString();
  };
  const values = ['null', 'false', '1.0e+2', '18446744073709551615', '[1, null]', '{ "data": "}\\\\", "b":["\\",:"] }'];
  for (const value of values) {
    t.equal(await published(`{"channel":"a","data":${value}}`), value);
    t.equal(await published(`\ufeff{ "d\\u0061ta" :\n${value} , "channel": "data" }\n`), value);
  }
  t.equal(await published('{"channel":"a","data":"caf\\u00e9 \\"x\\""}'), 'café "x"');
  t.equal(await published('{"channel":"a","data":""}'), '');
  t.equal(await published('{"data":[1],"channel":"a","data":[2]}'), '[2]');
  await fc.assert(
    fc.property(fc.array(fc.jsonValue({ maxDepth: 3 })), async (value) => {
      const json = JSON.stringify(value, null, 1);
      return (await published(`{"idempotencyKey":"{,:","data":${json},"channel":"a"}`)) === json;
    }),
    { numRuns: 50 },
  );
});

t.test('POST /v1/publish: refuses an invalid body and names the field', async (t) => {
  const { run, mesh } = inProcess();
  for (const [body, message] of [
    ['{"c":"a","d":"x"}', /unknown field "c"; the fields are channel, data, idempotencyKey/],
    ['{"channel":"a","data":1,"idempotency_key":"k"}', /unknown field "idempotency_key"/],
    ['{"data":1}', /channel is missing/],
    ['{"channel":"a b","data":1}', /channel/],
    ['{"channel":7,"data":1}', /channel/],
    ['{"channel":"a"}', /data is missing/],
    ['{"channel":"a","data":"\\ud800"}', /unpaired surrogate/],
    ['{"channel":"a","data":1,"idempotencyKey":1}', /idempotencyKey must be a string/],
    ['{"channel":"a","data":1,"idempotencyKey":""}', /idempotencyKey must have 1 to 255 bytes/],
  ] as const) {
    t.match(await run(PLAIN_PUBLISH, body), { error: { code: 'invalid_argument', message } }, body);
  }
  t.strictSame(mesh.published, []);
});

t.test('POST /v1/publish: requires the write role', async (t) => {
  const users = ['read', 'write'].map((role) => ({ username: role, password: 'secret', roles: [role] }));
  const { post } = await live(t, { users });
  const statusOf = async (headers: Record<string, string>) =>
    (await post('/v1/publish', { channel: 'a', data: 1 }, headers)).status;
  t.equal(await statusOf({}), 401);
  t.equal(await statusOf({ authorization: 'Bearer read:secret' }), 403);
  t.equal(await statusOf({ authorization: 'Bearer write:secret' }), 200);
});

t.test('POST /v1/publish: returns counts and a position, and deduplicates by idempotencyKey', async (t) => {
  const node = await startNode('node-1', { history: [{ channels: ['orders'], size: 10 }] });
  t.teardown(() => node.close());
  const publish = async (body: object) => {
    const response = await fetch(`http://${node.addresses.api}/v1/publish`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    return (await response.json()) as { position: string };
  };
  t.strictSame(await publish({ channel: 'news', data: 1 }), {
    delivered: 0,
    failed: 0,
    unconfirmed: [],
    position: null,
  });
  const { position } = await publish({ channel: 'orders', data: 1, idempotencyKey: 'a' });
  t.match(position, /:1$/);
  t.equal((await publish({ channel: 'orders', data: 1, idempotencyKey: 'a' })).position, position);
  t.match((await publish({ channel: 'orders', data: 1, idempotencyKey: 'b' })).position, /:2$/);
});
