/** The map writes of `batch` on a real node. */
import t from 'tap';
import { embeddedNode } from '../../library/embedded.js';

const node = await embeddedNode(t, {
  access: {
    metrics: 'open',
    users: [
      { username: 'all', password: 'secret', roles: ['write', 'read'] },
      { username: 'limited', password: 'secret', roles: ['publish'], channels: ['map:own*'] },
      { username: 'reader', password: 'secret', roles: ['read'] },
    ],
  },
  history: [{ channels: ['map:*'], map: { maxKeys: 3 } }],
});

async function call(method: string, params: object | string, user = 'all') {
  const response = await fetch(`http://${node.addresses.api}/v2/${method}`, {
    method: 'POST',
    headers: { authorization: `Bearer ${user}:secret`, 'content-type': 'application/json' },
    body: typeof params === 'string' ? params : JSON.stringify(params),
  });
  return response.json();
}
const contentOf = async (channel: string) =>
  Object.fromEntries((await call('map.get', { channel })).entries.map(({ key, data }) => [key, data]));
const set = (channel: string, key: string, more = {}) => ({ set: { channel, key, data: key, ...more } });

for (const ordered of [false, true]) {
  t.test(`batch: carries map writes beside publishes (ordered: ${ordered})`, async (t) => {
    const channel = `map:mixed-${ordered}`;
    const mapWrites = [
      set(channel, 'a', { idempotencyKey: 'first', version: null }),
      set(channel, 'a', { idempotencyKey: 'first' }),
      set('plain', 'a'),
      set(channel, 'a', { only: 'new' }),
      set(channel, 'b', { data: 'NUMBER' }),
      { set: null, remove: { channel, key: 'a', ifUnchangedSince: null } },
    ];
    const body = JSON.stringify({ publishes: [{ channel: 'plain', data: 1 }], mapWrites, ordered });
    t.match(await call('batch', body.replace('"NUMBER"', '{"n": 12345678901234567890}')), {
      results: [{ channel: 'plain', delivered: 0 }],
      mapResults: [
        { channel, applied: true, duplicate: false },
        { applied: true, duplicate: true },
        { channel: 'plain', error: { code: 'invalid_argument', executed: false } },
        { applied: false, reason: 'key_exists' },
        { applied: true },
        { applied: true },
      ],
    });
    t.strictSame(await contentOf(channel), { b: '{"n": 12345678901234567890}' });
  });

  t.test(`batch: a full map stops its later writes only if the batch is ordered (ordered: ${ordered})`, async (t) => {
    const channel = `map:full-${ordered}`;
    const mapWrites = [...'abcd'].map((key) => set(channel, key));
    mapWrites.push(set(channel, 'a', { data: 'later' }), set(`${channel}-other`, 'a'));
    const { results, mapResults } = await call('batch', { mapWrites, ordered });
    t.strictSame(results, []);
    t.strictSame(
      mapResults.map(({ error }) => error?.code),
      [undefined, undefined, undefined, 'map_full', ordered ? 'not_ready' : undefined, undefined],
    );
    t.equal((await contentOf(channel)).a, ordered ? 'a' : 'later');
  });
}

t.test('batch: writes nothing if a map write is invalid or not allowed', async (t) => {
  const channel = 'map:own';
  const refusal = async (write: unknown, user?: string) =>
    (await call('batch', { mapWrites: [set(channel, 'a'), write] }, user)).error;
  const removal = { remove: { channel: 'map:other', key: 'a' } };
  t.match(await refusal({}), { field: 'mapWrites.1', message: /either "set" or "remove"/ });
  t.match(await refusal({ ...set(channel, 'b'), ...removal }), { message: /either "set" or "remove"/ });
  t.match(await refusal({ set: 1 }), { field: 'mapWrites.1.set', message: /an object/ });
  t.match(await refusal({ set: { channel, key: 'b' } }), { message: 'mapWrites.1.set.data is required' });
  t.match(await refusal(set(channel, 'b', { onyl: 'new' })), { message: /in mapWrites.1.set; did you mean "only"/ });
  t.match(await refusal(set(channel, 'b', { versionEpoch: 'x' })), { field: 'mapWrites.1.set', executed: false });
  t.match(await refusal(set('map:other', 'b'), 'limited'), { code: 'forbidden' });
  t.match(await refusal(removal, 'limited'), { code: 'forbidden' });
  t.match(await refusal(removal, 'reader'), { code: 'forbidden' });
  t.match(await call('batch', {}), { error: { message: 'publishes is required' } });
  t.strictSame(await contentOf(channel), {});
  t.equal(await refusal(set(channel, 'b'), 'limited'), undefined);
});
