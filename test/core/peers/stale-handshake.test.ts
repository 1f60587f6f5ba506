/**
 * Scenarios with stale handshakes. A HELLO or ACCEPT is delayed while n1 reaches n3 through n2, and then that newer
 * session is lost too. When the old frame arrives it must not open a session, because the frames that follow it predate
 * the newer session.
 */
import t from 'tap';
import { intercept } from '../../sim/stages/intercept.js';
import { Stage } from '../../sim/stages/stage.js';

const TUNING = { profile: 'local', relayAfterMs: 500, handshakeMs: 20_000, resumeMs: 20_000 } as const;

const n3 = (stage: Stage) =>
  stage
    .node(0)
    .mesh.cluster.members()
    .find(({ nodeId }) => nodeId === 'n3');
const connected = (stage: Stage) => n3(stage)?.connected === true;

/** Makes n1 redial n3. After the link opens, traffic in the `held` direction is blocked. */
function dialed(held: { readonly from: number; readonly to: number }): Stage {
  const stage = new Stage({ nodes: 3, tuning: TUNING }).ready();
  stage.sim.cluster.reset(stage.site(0), stage.site(2));
  stage.until('n1 has lost the session', () => !connected(stage));
  // The round trip to n3 takes 2 ms, after which n1 sends HELLO. Block the direction just before that.
  return stage.run(1.5).hold(held.from, held.to).run(5);
}

function relayed(stage: Stage): void {
  stage.until('n1 reaches n3 through n2', () => n3(stage)?.relayedBy === 'n2');
  stage.run(50);
}

/** Breaks the session that n2 relays, so that n1 has no route to n3. */
function relayLost(stage: Stage): void {
  stage.sim.cluster.reset(stage.site(0), stage.site(1));
  stage.until('n1 has lost the session through n2', () => !connected(stage));
  stage.run(2);
}

t.test(
  'Stale handshake: a message of the old session is not delivered after a message of the newer session',
  async (t) => {
    const stage = dialed({ from: 2, to: 0 });
    const { subscription } = stage.subscribe(0, 'news');
    stage.run(5).publish(2, 'news');
    stage.run(5);
    // n3 declares n1 dead and drops its queue for it. n1 is alive and rejoins immediately.
    stage.sim.cluster.accuse(stage.site(2), stage.site(0));
    relayed(stage);
    stage.until('n1 is subscribed', () => subscription.ackedAt < Number.POSITIVE_INFINITY);
    t.equal(stage.published(2, 'news').success, 1);
    relayLost(stage);
    stage.release(2, 0).run(50);
    t.strictSame(stage.end(), []);
  },
);

t.test("Stale handshake: the old session's interest is not treated as current", async (t) => {
  const stage = dialed({ from: 2, to: 0 });
  relayed(stage);
  stage.subscribed(2, 'news');
  relayLost(stage);
  stage.release(2, 0).until('n1 is synced with n3', () => n3(stage)?.synced === true);
  stage.publish(0, 'news');
  t.strictSame(stage.end(), []);
});

t.test('Stale handshake: an old HELLO does not drop messages that are queued for the session to resume', async (t) => {
  const stage = dialed({ from: 0, to: 2 });
  stage.subscribed(0, 'news');
  relayed(stage);
  t.equal(stage.published(2, 'news').success, 1);
  relayLost(stage);
  const waiting = stage.publish(2, 'news');
  stage.release(0, 2).run(2000);
  t.equal(waiting.got.length, 1, 'the message arrived after the session resumed');
  t.strictSame(stage.end(), []);
});

/** Events that arrive within a few milliseconds are processed in the same turn. */
const LONG_TURNS = { longShare: 1, spanMs: 20, timersFirst: false };

t.test(
  'Session replacement: a new member receives messages if its session is replaced in the turn in which it joins',
  async (t) => {
    const tuning = { ...TUNING, profile: 'wan', relayAfterMs: 700, handshakeMs: 1000 } as const;
    const stage = new Stage({ nodes: 3, turns: LONG_TURNS, tuning }).ready();
    const { cluster } = stage.sim;
    // When n3 resumes, it reads the old process's disconnect, a handshake through n2 and a direct handshake.
    stage.run(3000 - stage.now);
    cluster.stall(stage.site(2), 1300);
    cluster.crash(stage.site(0), false);
    cluster.start(stage.site(0), [stage.site(1)]);
    stage.until('n1 is ready', () => stage.node(0).mesh.phase === 'ready');
    stage.subscribed(0, 'news');
    t.strictSame(stage.published(2, 'news'), { success: 1, fail: 0, unconfirmed: [] });
    t.strictSame(stage.end(), []);
  },
);

t.test('Session replacement: pending delivery counts of the old session are not applied to the new one', async (t) => {
  const stage = new Stage({ nodes: 3, turns: LONG_TURNS, tuning: { profile: 'local' } }).ready();
  stage.subscribed(0, 'one');
  for (const client of [0, 1]) stage.subscribed(0, 'two', client);
  const first = stage.publish(1, 'one');
  stage.until('it arrived', () => first.got.length === 1);
  // n2 declares n1 dead and closes the session during the turn in which n1 would report the count.
  stage.sim.cluster.accuse(stage.site(1), stage.site(0));
  const session = () =>
    stage
      .node(1)
      .mesh.cluster.members()
      .some(({ nodeId, connected }) => nodeId === 'n1' && connected);
  stage.until('n2 has ended the session', () => !session());
  stage.until('they meet again', session);
  const second = stage.publish(1, 'two');
  // n1 receives the ACCEPT and ends its turn before n2 resumes.
  stage.sim.cluster.stall(stage.site(1), 50);
  stage.until('it is counted', () => second.result !== null);
  t.strictSame(second.result, { success: 2, fail: 0, unconfirmed: [] });
  t.strictSame(stage.end(), []);
});

t.test('Session replacement: a direct session stays open if messages were relayed during its handshake', async (t) => {
  const stage = new Stage({ nodes: 3, tuning: { relayAfterMs: 500 } }).ready();
  const subscription = stage.subscribed(0, 'news');
  stage.hold(0, 2).sim.cluster.reset(stage.site(0), stage.site(2));
  const isRelayed = () => stage.node(2).mesh.cluster.members()[0].relayedBy === 'n2';
  stage.until('n3 reaches n1 through n2', isRelayed);
  stage.release(0, 2);
  const accepted = stage.frames('accept');
  const sent = Array.from({ length: 3000 }, () => {
    const publication = stage.publish(2, 'news');
    stage.run(1);
    return publication;
  });
  t.notOk(isRelayed());
  t.equal(accepted.length, 1);
  t.ok(sent.every(({ got }) => got.includes(subscription)));
  t.strictSame(stage.end(), []);
});

t.test('Stale handshake: the dialer sends the member records that it learned after its HELLO', async (t) => {
  const stage = dialed({ from: 0, to: 2 });
  const generationOfN2 = (node: number) => stage.node(node).mesh.components.membership.member('n2')?.gen;
  const before = generationOfN2(2);
  // n3 can learn n2's new generation only from n1, and gossip must not deliver it before the announcement does.
  stage.hold(1, 2);
  stage.node(0).mesh.components.membership.gossiper.take = () => [];
  stage.sim.cluster.accuse(stage.site(1), stage.site(1));
  stage.until('n1 knows the new generation', () => generationOfN2(0) !== before);
  stage.release(0, 2).until('n1 and n3 are connected', () => connected(stage));
  stage.run(5);
  t.equal(generationOfN2(2), generationOfN2(0));
});

t.test('Stale handshake: the HELLO of a joining node does not hide that it has become an owner', async (t) => {
  const stage = new Stage({ nodes: 3, tuning: TUNING }).ready();
  const { cluster } = stage.sim;
  const seesOwner = (index: number) =>
    stage.node(index).mesh.components.peers.view.members.some(({ nodeId, role }) => nodeId === 'n4' && role === 'full');
  const hello = intercept(stage.partition([1], [0, 2]), 1, 'hello');
  const { mesh } = cluster.start(cluster.addSite(), [stage.site(0)]);
  stage.until('n4 sends HELLO to n2', hello.hasFrames).hold(1, 3);
  // n4 becomes an owner while n2 is considered dead, but cannot become ready without n3.
  for (const index of [0, 2, 3]) cluster.accuse(stage.site(index), stage.site(1));
  stage.until('n4 is an owner', () => seesOwner(3)).hold(2, 3);
  cluster.reset(stage.site(0), stage.site(1));
  stage.release(0, 1).release(1, 0);
  stage.until('n2 is back', () => seesOwner(1) && mesh.cluster.members().length === 3).run(50);
  hello.release();
  stage.heal().until('n4 is ready', () => mesh.phase === 'ready');
  stage.run(50).subscribed(3, 'c0');
  t.match(stage.published(1, 'c0'), { success: 1 });
  t.strictSame(stage.end(), []);
});
