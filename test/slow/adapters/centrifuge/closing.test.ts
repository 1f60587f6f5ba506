/** A connection that closes while a command is suspended must leave no subscription and no presence entry behind. */
import t from 'tap';
import { ProxyBackend, RawClient } from '../../../adapters/centrifuge/proxy-backend.js';
import { SECRET, scripted, sign, urlOf } from '../../../adapters/centrifuge/servers.js';
import { startMesh } from '../../../node/cluster.js';
import fc from '../../../support/property.js';
import { until } from '../../../support/until.js';

const backend = await new ProxyBackend().listen();
const script = `
  local function wait(kind) mix.http.request("POST", "${backend.options('connect').connect_proxy}_" .. kind, { body = "{}" }) end
  function on_connect() wait("begin") return { user = "ann", channels = { "stored.first", "first" } } end
  function on_subscribe() wait("subscribe") return { info = "info" } end
  function on_rpc() wait("rpc") mix.connection():subscribe("stored.script") end
  function on_disconnect() wait("end") end`;
const servers = ['1', '4'].map((concurrency) => {
  const options = { token_hmac_secret: SECRET, allow_anonymous_connect_without_token: true, concurrency };
  return scripted(t, script, { options: Object.entries(options).map(([name, value]) => ({ name, value })) });
});
const nodes = await startMesh(2, { servers, history: [{ channels: ['stored.*'], size: 10, presence: true }] });
t.teardown(async () => {
  await Promise.all(nodes.map((node) => node.close()));
  backend.close();
});
const [node] = nodes;

const CHANNELS = ['a', 'b', 'stored.a', 'stored.b', 'stored.c'];
const tokens = await Promise.all(CHANNELS.map((channel) => sign({ sub: 'ann', channel })));

// A subscribe is suspended by its token, the script, the presence query, the history read and the other node's acknowledgment.
const subscribe = fc
  .tuple(fc.nat(CHANNELS.length - 1), fc.boolean(), fc.boolean(), fc.boolean())
  .map(([i, hasToken, join_leave, recover]) => ({
    subscribe: { channel: CHANNELS[i], token: hasToken ? tokens[i] : '', join_leave, recover },
  }));
const command = fc.oneof(
  { weight: 6, arbitrary: subscribe },
  fc.constantFrom(...CHANNELS).map((channel) => ({ unsubscribe: { channel } })),
  fc.constant({ rpc: {} }),
);

/** Waits for `on_disconnect`, which is the last callback of a connection, and returns the channels that still have subscribers. */
async function leftBehind(): Promise<string[]> {
  await until(() => backend.requests.some(({ kind }) => kind === 'connect_end'));
  return [...node.mesh.subscriptions.subscriberCounts()]
    .filter(([, subscribers]) => subscribers > 0)
    .map(([name]) => name);
}

t.test('Closing: a WebSocket that closes at any suspension point leaves no subscriber', async (t) => {
  const scenario = fc.record({
    server: fc.nat(1),
    commands: fc.array(command, { minLength: 1, maxLength: 6 }),
    // The gateway holds separate frames while a command waits, and delivers them even after the socket has closed.
    isOneFrame: fc.boolean(),
    // Each backend request, backend response and frame for the client is one step.
    closeAtStep: fc.integer({ min: 1, max: 18 }),
    how: fc.constantFrom('close', 'terminate', 'malformed'),
  });
  const property = fc.property(scenario, async ({ server, commands, isOneFrame, closeAtStep, how }) => {
    backend.requests.length = 0;
    const client = await RawClient.open(urlOf(node, server));
    const close = (): void => (how === 'malformed' ? client.socket.send('malformed') : client.socket[how]());
    let steps = 0;
    const step = (): void => {
      if (++steps === closeAtStep) close();
    };
    client.socket.on('message', step);
    backend.respond = () => {
      step();
      setImmediate(step);
      return '{"result":{}}';
    };
    const all = [{ connect: { subs: { 'stored.wanted': { recover: true } } } }, ...commands];
    const lines = all.map((one, i) => JSON.stringify({ id: i + 1, ...one }));
    for (const frame of isOneFrame ? [lines.join('\n')] : lines) client.socket.send(frame);
    await client.line(`{"id":${all.length},`);
    if (steps < closeAtStep) close();
    t.strictSame(await leftBehind(), []);
  });
  const commands = ['stored.a', 'stored.b', 'stored.c'].map((channel) => ({
    subscribe: { channel, token: '', join_leave: false, recover: false },
  }));
  const threeSubscribes = { server: 0, commands, isOneFrame: false, closeAtStep: 6, how: 'close' as const };
  await fc.assert(property, { numRuns: 80, examples: [[threeSubscribes]] });
});

t.test('Closing: an event stream that closes during any callback leaves no subscriber', async (t) => {
  for (const closeAtRequest of [1, 2, 3]) {
    backend.requests.length = 0;
    const controller = new AbortController();
    backend.respond = () => {
      if (backend.requests.length === closeAtRequest) controller.abort();
      return '{"result":{}}';
    };
    await t.rejects(fetch(`http://${node.addresses.clients[0]}/sse?channel=a&channel=stored.a`, controller));
    t.strictSame(await leftBehind(), []);
  }
});

t.test('Closing: presence lists none of the closed clients', async (t) => {
  for (const channel of ['stored.a', 'stored.b', 'stored.c', 'stored.first', 'stored.wanted', 'stored.script'])
    t.match(
      await new Promise((resolve) => node.mesh.presence.list(channel, {}, resolve)),
      { ok: true, clients: 0 },
      channel,
    );
});

t.test('Mesh: a closed subscriber of any protocol is refused', async (t) => {
  for (const channel of ['a', 'stored.a']) {
    const subscriber = { id: node.mesh.subscriptions.newClientId(), isOpen: false, onMessage: () => false };
    const outcome = await new Promise((resolve) => node.mesh.subscriptions.subscribe(subscriber, channel, resolve));
    t.strictSame([outcome, node.mesh.subscriptions.channelsOf(subscriber)], [{ ok: false, reason: 'closed' }, []]);
  }
});
