/** What a node does with the histories of channels when sessions, members and the node itself come and go. */
import t from 'tap';
import type { Tuning } from '../../../src/core/mesh-options.js';
import type { HistoryOutcome, PublishResult, SubscribeOutcome } from '../../../src/core/message.js';
import { patternName } from '../../../src/core/pattern.js';
import { bytes, KeptStage, textOf } from '../../sim/kept-stage.js';

/** Three nodes, and a channel whose sequencer is the second. The first asks for everything that can wait for that one. */
function asking(tuning: Partial<Tuning> = {}) {
  const stage = new KeptStage({ nodes: 3, tuning: { redialMinMs: 1, ...tuning } }).ready();
  const { mesh } = stage.node(0);
  const names = Array.from({ length: 100 }, (_, i) => `h${i}`);
  const channel = names.find((name) => mesh.explainHistory(name)!.keepers[0] === 'n2')!;
  stage.say(2, channel, 'before').run(100);
  const told: string[] = [];
  /** In one turn, after which the world may change. */
  const ask = (): void => {
    const published = ({ success, unconfirmed, problem }: PublishResult): void =>
      void told.push(`published: ${problem === undefined ? `to ${success}` : 'a problem'}, ${unconfirmed.length} open`);
    const read = (outcome: HistoryOutcome): void =>
      void told.push(`read: ${outcome.ok ? outcome.messages.map(textOf) : outcome.reason}`);
    const subscribed = (outcome: SubscribeOutcome): void =>
      void told.push(`subscribed: ${outcome.ok ? outcome.history!.replay.map(textOf) : outcome.reason}`);
    stage.sim.time.turn(stage.node(0), () => {
      mesh.history(channel, {}, read);
      mesh.subscribe(stage.client(0), channel, subscribed, { since: { epoch: '', offset: 0 } });
      t.equal(mesh.publish(channel, bytes('now'), false, published), null);
    });
  };
  return { stage, mesh, channel, told, ask };
}

t.test('what was under way when a session was lost is done in the next one', async (t) => {
  const { stage, mesh, told, ask } = asking();
  const digest = mesh.digest();
  ask();
  stage.sim.cluster.reset(stage.site(0), stage.site(1));
  stage.until('all is answered', () => told.length === 3, 1000);
  t.same(told.map((text) => text.split(':')[0]).sort(), ['published', 'read', 'subscribed']);
  t.match(
    told.find((text) => text.startsWith('read')),
    /^read: before(,now)?$/,
  );
  t.equal(mesh.digest(), digest, 'nobody else was asked');
});

t.test('what a sequencer takes to its grave is done by the next one', async (t) => {
  const { stage, channel, told, ask } = asking();
  ask();
  stage.sim.cluster.crash(stage.site(1), false);
  stage.until('all is answered', () => told.length === 3);
  t.notMatch(told.join(), /problem|unavailable|timeout/);
  const kept = stage.answer<HistoryOutcome>(2, (mesh, done) => mesh.history(channel, {}, done));
  t.same(kept.ok && kept.messages.map(textOf), ['before', 'now']);
});

t.test('what a sequencer had not delivered when it gave the channel up is delivered by the next one', async (t) => {
  const { stage, channel } = asking();
  const { cluster } = stage.sim;
  const listener = stage.client(0);
  stage.join(0, listener, patternName('h*'));
  // The other keeper has it, and the sequencer does not know.
  cluster.hold(stage.site(2), stage.site(1), ['data']);
  const results: PublishResult[] = [];
  stage.sim.time.turn(stage.node(0), () => {
    stage.node(0).mesh.publish(channel, bytes('now'), false, (result) => void results.push(result));
  });
  stage.run(20);
  t.same(listener.got, []);
  cluster.leave(
    stage.site(1),
    () => {},
    () => {},
  );
  stage.until('it has given the channel up', () => !stage.node(1).mesh.explainHistory(channel)!.leads).release(2, 1);
  stage.until('it is published', () => results.length > 0);
  t.same(listener.got, ['now'], 'a pattern has no position from which to ask for it');
  t.match(results, [{ success: 1, fail: 0, unconfirmed: [] }]);
});

t.test('a sequencer that stood still while others went on waits for one of them before it answers', async (t) => {
  const stage = new KeptStage({ nodes: 5, tuning: { profile: 'local', redialMinMs: 1 } }).ready();
  const keepers = (name: string): string => `${stage.node(4).mesh.explainHistory(name)!.keepers}`;
  const channel = Array.from({ length: 300 }, (_, i) => `h${i}`).find((name) => keepers(name) === 'n2,n3,n4')!;
  stage.say(4, channel, 'before');
  stage.sim.cluster.stall(stage.site(1), 10_000);
  stage.until('others go on', () => !keepers(channel).includes('n2')).say(4, channel, 'one');
  const since = stage.node(2).mesh.explainHistory(channel)!.position!;
  stage.say(4, channel, 'two');
  // It is back, and for now only the fifth reaches it, which keeps nothing of the channel.
  for (const other of [0, 2, 3]) stage.hold(1, other).hold(other, 1);
  stage.until('it is the sequencer again', () => keepers(channel) === 'n2,n3,n4');
  const told: SubscribeOutcome[] = [];
  const subscribe = (): void =>
    stage.node(4).mesh.subscribe(stage.client(4), channel, (outcome) => told.push(outcome), { since });
  stage.sim.time.turn(stage.node(4), subscribe);
  stage.run(100);
  for (const other of [0, 2, 3]) stage.release(1, other).release(other, 1);
  stage.until('there is an answer', () => told.length > 0);
  t.match(told, [{ ok: true, history: { recovered: true, replay: [{ data: bytes('two') }] } }]);
});

t.test(
  'what a subscriber missed with a session, or because a queue was full, is read from the sequencer',
  async (t) => {
    const { stage, channel } = asking({ replicas: 1, queueFrames: 3 });
    const client = stage.client(0);
    stage.join(0, client, channel);
    const say = (...texts: string[]): void =>
      stage.sim.time.turn(stage.node(1), () => {
        for (const text of texts) stage.node(1).mesh.publish(channel, bytes(text), false, null);
      });
    say('one');
    stage.sim.cluster.reset(stage.site(0), stage.site(1));
    t.same(client.got, [], 'it was on its way');
    stage.run(1000);
    t.same(client.got, ['one']);
    say('two', 'three', 'four', 'five', 'six');
    stage.run(100);
    t.same(client.got.slice(1), ['two', 'three', 'four', 'five', 'six']);
  },
);

t.test('a leaving node waits for the answers to its publishes', async (t) => {
  const { stage, told, ask } = asking();
  const { cluster } = stage.sim;
  // The sequencer waits for its other keeper.
  cluster.hold(stage.site(2), stage.site(1), ['data']);
  ask();
  cluster.leave(
    stage.site(0),
    () => {},
    () => void told.push('gone'),
  );
  stage.run(1000);
  t.notMatch(told.join(), /published|gone/);
  stage.release(2, 1);
  stage.until('it is gone', () => told.at(-1) === 'gone');
  t.match(told.join(), /published: to 1, 0 open/);
});

t.test('a node that ends tells everybody who waits for a sequencer', async (t) => {
  const { stage, mesh, told, ask } = asking();
  stage.hold(1, 0);
  ask();
  stage.run(100);
  t.match(mesh.historyCounts(), { publishesWaiting: 1, readsWaiting: 1, recoveriesWaiting: 1 });
  mesh.stop();
  t.same(told, ['published: a problem, 1 open', 'read: unavailable', 'subscribed: closed']);
});

t.test('a leaving node is gone when others hold all that it held, and its publishes are answered', async (t) => {
  const { stage, channel } = asking({ replicas: 1 });
  const names = Array.from({ length: 20 }, (_, i) => `h${i}`);
  for (const name of names) stage.say(0, name, name);
  const began = stage.now;
  t.ok(stage.left(1).now - began < 1000, 'it waits for nothing in vain');
  for (const name of [channel, ...names]) {
    const kept = stage.answer<HistoryOutcome>(0, (mesh, done) => mesh.history(name, {}, done));
    t.match(kept.ok && kept.messages.map(textOf).at(-1), name === channel ? /./ : name);
  }
});

t.test('a node alone keeps the history of its channels, until it leaves', async (t) => {
  const stage = new KeptStage({ nodes: 1 }).ready();
  const { mesh } = stage.node(0);
  const client = stage.client(0);
  stage.join(0, client, 'h');
  stage.say(0, 'h', 'one');
  t.same([mesh.hasHistory('h'), mesh.positionOf('h')?.offset], [true, 1]);
  stage.sim.time.turn(stage.node(0), () => void mesh.unsubscribe(client, 'h'));
  t.equal(mesh.positionOf('h'), null, 'nobody is there who could have it');
  const seen: unknown[] = [];
  stage.sim.time.turn(stage.node(0), () =>
    mesh.leave(
      (drained) => {
        seen.push(mesh.hasHistory('h'));
        drained();
      },
      () => seen.push('gone'),
    ),
  );
  t.same(seen, [true, 'gone'], 'nobody could keep it, and nothing is to be waited for');
});

t.test(
  'who publishes the next message when it hears of the last one does not wait, also on a node alone',
  async (t) => {
    const stage = new KeptStage({ nodes: 1 }).ready();
    const { mesh } = stage.node(0);
    const client = stage.client(0);
    stage.join(0, client, 'h');
    const began = stage.now;
    const say = (left: number): void => {
      if (left > 0) mesh.publish('h', bytes(`${left}`), false, () => say(left - 1));
    };
    stage.sim.time.turn(stage.node(0), () => say(5));
    t.same([client.got, stage.now - began], [['5', '4', '3', '2', '1'], 0]);
  },
);

t.test(
  'a client that comes back to more channels than it may have gets so many, and hears of the others',
  async (t) => {
    const stage = new KeptStage({ nodes: 1 }).ready();
    const { mesh } = stage.node(0);
    const client = stage.client(0, { maxSubscriptions: 100, hasRoom: () => true });
    const outcomes = { ok: 0, limit: 0 };
    const count = (outcome: SubscribeOutcome): void => void outcomes[outcome.ok ? 'ok' : (outcome.reason as 'limit')]++;
    stage.sim.time.turn(stage.node(0), () => {
      for (let i = 0; i < 5000; i++) mesh.subscribe(client, `h${i}`, count, { since: { epoch: '', offset: 0 } });
      mesh.subscribe(client, 'another', count);
    });
    stage.run(1000);
    t.same([outcomes, mesh.channelsOf(client).length], [{ ok: 100, limit: 4901 }, 100]);
  },
);

t.test('a node that has stopped looks after its histories no more', async (t) => {
  const stage = new KeptStage({ nodes: 1 }).ready();
  stage.say(0, 'h', 'one');
  stage.sim.time.turn(stage.node(0), () => stage.node(0).mesh.stop());
  stage.run(10_000);
  const { steps } = stage.sim.time;
  stage.run(60_000);
  t.equal(stage.sim.time.steps, steps);
});
