/** Tests publishes with retry keys on a node that does not own their channels. */
import t from 'tap';
import { patternName } from '../../../src/core/channels/pattern.js';
import { publishInOrder } from '../../../src/core/mesh/ordered-publishes.js';
import { MAX_OUTSTANDING } from '../../../src/core/routing/owner-requests.js';
import { AdmissionQueue } from '../../../src/flow-control/admission-queue.js';
import { backlogOf } from '../../../src/node/limits/metered-mesh.js';
import { bytes, HistoryStage } from '../../sim/stages/history-stage.js';

const KEY = 'lumesh-retry:1';
const OWNERS = [0, 1, 2];
const GATEWAY = 3;
const FIND = 'batch-lookup.find';

const users = (count, prefix = 'user') => Array.from({ length: count }, (_, i) => `${prefix}:${i}`);
const messageOf = (channel, text) => ({ channel, data: bytes(text), binary: false });

/** Starts full nodes and a gateway, which is the last node. */
function setUp(gateway = GATEWAY) {
  const stage = new HistoryStage({
    nodes: gateway + 1,
    roles: { gateways: [gateway] },
    tuning: { profile: 'wan', replicas: 3, replicateAllUpTo: 8 },
  }).ready();
  const requests = stage.run(100).frames('rpcRequest');
  const lookups = stage.frames('lookup');
  const node = stage.node(gateway);
  /** Starts the publishes in one event-loop iteration, and returns a function that waits for their results. */
  const start = (channels, key = KEY) => {
    const results = [];
    stage.sim.time.turn(node, () => {
      for (const channel of channels) node.mesh.publish(messageOf(channel, key), { key }, (one) => results.push(one));
    });
    return () => {
      stage.until('the publishes have results', () => results.length === channels.length);
      return results;
    };
  };
  const publish = (channel, key = KEY) => start([channel], key)()[0].kind;
  const subscribe = (index, channel) => {
    const client = stage.client(index);
    stage.join(index, client, channel);
    return client.got;
  };
  const count = (op) => requests.filter((request) => request.op === op).length;
  const holdResponses = (owners = OWNERS) => {
    for (const index of owners) stage.sim.cluster.hold(stage.site(index), stage.site(gateway), ['data']);
  };
  const parts = node.mesh.components;
  return { stage, parts, requests, lookups, start, publish, subscribe, count, holdResponses };
}

t.test('BatchLookups: offline users take one request per owner, and leave no key or routing state', async (t) => {
  const { stage, parts, requests, lookups, start } = setUp();
  t.ok(start([...users(50), ...users(50)])().every(({ kind }) => kind === 'accepted'));
  stage.run(100);
  t.strictSame(
    requests.map(({ op }) => op),
    [FIND, FIND, FIND],
  );
  t.strictSame([lookups.length, parts.channels.size, parts.keyReplicas.store.size], [0, 0, 0]);
});

t.test('BatchLookups: a request is limited in its number of channels and in its size', async (t) => {
  const { requests, start, count } = setUp(1);
  start(users(1001))();
  t.equal(count(FIND), 2);
  start(users(100, '語'.repeat(340)))();
  t.ok(requests.every(({ body }) => body.length < 60 * 1024));
});

t.test('BatchLookups: limits the unanswered requests to an owner, and asks again after its responses', async (t) => {
  const { stage, parts } = setUp(1);
  for (const round of [1, 2]) {
    let [asked, answered] = [0, 0];
    for (let i = 0; i <= MAX_OUTSTANDING; i++)
      stage.sim.time.turn(stage.node(1), () => {
        if (parts.batchLookups.find('ann', () => answered++)) asked++;
      });
    t.equal(asked, MAX_OUTSTANDING, `round ${round}`);
    stage.until('the lookups have ended', () => answered === asked);
    stage.run(100);
  }
});

t.test('BatchLookups: an online user needs no second lookup, and a retry is a duplicate', async (t) => {
  const { lookups, publish, subscribe } = setUp();
  const got = subscribe(0, 'ann');
  t.strictSame([publish('ann'), publish('ann'), got, lookups], ['accepted', 'duplicate', [KEY], []]);
});

t.test('BatchLookups: a busy channel obtains a lease, and then needs no request', async (t) => {
  const { lookups, publish, subscribe, count } = setUp();
  const got = subscribe(0, 'room');
  for (let i = 0; i < 10; i++) publish('room', `${KEY}${i}`);
  t.strictSame([got.length, count(FIND), lookups.length], [10, 2, 1]);
});

t.test('BatchLookups: publishes with and without keys keep their order', async (t) => {
  const { stage, subscribe } = setUp();
  const node = stage.node(GATEWAY);
  const prefixes = [undefined, KEY, 'own'];
  for (const gapMs of [0, 1])
    for (const first of prefixes)
      for (const second of prefixes) {
        const channel = `${gapMs}:${first}:${second}`;
        const got = subscribe(0, channel);
        for (const [i, prefix] of [first, second, KEY, undefined].entries()) {
          stage.sim.time.turn(node, () => node.mesh.publish(messageOf(channel, `${i}`), { key: prefix && prefix + i }));
          stage.run(gapMs);
        }
        stage.until('all messages have arrived', () => got.length === 4);
        t.strictSame(got, ['0', '1', '2', '3'], channel);
      }
});

t.test('BatchLookups: a response does not apply to a publish that began after its request', async (t) => {
  const { stage, start, subscribe, count, holdResponses } = setUp();
  holdResponses();
  start(['ann']);
  stage.until('the owner has responded', () => count(FIND) === 1);
  const got = subscribe(0, 'ann');
  const finish = start(['ann'], `${KEY}2`);
  stage.heal();
  finish();
  t.strictSame(got, [`${KEY}2`]);
});

for (const [name, index, channel] of [
  ['a local subscriber', GATEWAY, 'ann'],
  ['a pattern subscriber', 0, patternName('an*')],
])
  t.test(`BatchLookups: the key is reserved if ${name} arrives before the response`, async (t) => {
    const { stage, start, publish, subscribe, count, holdResponses } = setUp();
    holdResponses();
    const finish = start(['ann']);
    stage.until('the owner has responded', () => count(FIND) === 1);
    const got = subscribe(index, channel);
    stage.heal();
    finish();
    t.strictSame([publish('ann'), got], ['duplicate', [KEY]]);
  });

t.test('BatchLookups: a response from before a view change is not used', async (t) => {
  const { stage, parts, start, count, holdResponses } = setUp();
  const { digest } = parts.peers;
  holdResponses();
  const finish = start(['ann']);
  stage.until('the owner has responded', () => count(FIND) === 1);
  stage.sim.cluster.start(stage.sim.cluster.addSite(), [stage.site(GATEWAY)]);
  stage.until('the view has changed', () => parts.peers.digest !== digest && parts.peers.mismatched().length === 0);
  stage.heal();
  t.equal(finish()[0].kind, 'accepted');
  t.ok(parts.keyReplicas.store.find('ann', KEY));
});

t.test('BatchLookups: an owner answers only for its own view, and includes unsynced members', async (t) => {
  const { batchLookups, peers } = setUp().stage.node(0).mesh.components;
  const responseFor = (digest) => batchLookups.responseTo({ digest, channels: ['ann'] });
  t.strictSame([responseFor(peers.digest), responseFor('other')], [[[]], []]);
  peers.announced(peers.find('n3'), peers.digest);
  t.strictSame(responseFor(peers.digest), [[2]]);
});

for (const [name, index] of [
  ['a gateway', GATEWAY],
  ['an owner', 1],
])
  t.test(
    `BatchLookups: the retry of an ordered batch on ${name} does not deliver an earlier message last`,
    async (t) => {
      const { stage, subscribe } = setUp();
      const send = (...texts) => {
        const messages = texts.map((text) => ({ message: messageOf('ann', text), options: { key: KEY + text } }));
        stage.call(index, (mesh, done) => publishInOrder(mesh, mesh.components.ports.clock, messages, done));
      };
      send('first');
      const got = subscribe(0, 'ann');
      send('second');
      send('first', 'second');
      t.strictSame(got, ['second']);
    },
  );

t.test('BatchLookups: another owner replaces a silent one, which delays only the first request', async (t) => {
  const { stage, start, count, holdResponses } = setUp();
  holdResponses([0]);
  for (const maxMs of [100, 20]) {
    const { now } = stage;
    start(users(30))();
    t.ok(stage.now - now < maxMs, `took ${stage.now - now} ms`);
  }
  t.equal(count('idempotency.reserve'), 0);
});

t.test('BatchLookups: a short silence of all owners causes no reservation, even if one stays silent', async (t) => {
  const { stage, start, count, holdResponses } = setUp();
  holdResponses();
  const finishEarly = start(users(10));
  stage.run(300);
  const finishLate = start(users(10, 'late'));
  stage.run(300).release(1, GATEWAY);
  t.ok([...finishEarly(), ...finishLate()].every(({ kind }) => kind === 'accepted'));
  t.equal(count('idempotency.reserve'), 0);
});

t.test('BatchLookups: a gateway that is cut off does not wait for two request timeouts', async (t) => {
  const { stage, publish } = setUp();
  const { now } = stage.partition(OWNERS, [GATEWAY]);
  t.equal(publish('ann'), 'refused');
  t.ok(stage.now - now < 2100, `took ${stage.now - now} ms`);
});

t.test('BatchLookups: only publishes with recipients widen the admission window', async (t) => {
  const { parts, start, subscribe } = setUp(1);
  const queue = new AdmissionQueue(parts.ports.clock, { maxFloor: 8, slowMs: 1500 }, () => {});
  parts.ports.backlog = backlogOf(queue);
  const hasRoomAfter = (channels) => {
    start(channels)();
    const finish = start(users(10, 'next'));
    const { isOpen } = queue;
    finish();
    return isOpen;
  };
  const online = users(30, 'online');
  for (const channel of online) subscribe(0, channel);
  t.strictSame([hasRoomAfter(users(30)), hasRoomAfter(online)], [false, true]);
});
