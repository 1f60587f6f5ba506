/**
 * Tests each exception that the simulator's checks allow. A case reports the same wrong result twice: in the situation
 * that docs/guarantees.md exempts, and in a nearby one that must still fail.
 */
import t from 'tap';
import { presenceLogOf } from '../../../src/core/channels/presence-log-name.js';
import type { Message } from '../../../src/core/message/message.js';
import { hostOf } from '../../../src/sim/memory-maps.js';
import { SimSubscriber } from '../../../src/sim/oracle/delivery-model.js';
import { replicaMismatch } from '../../../src/sim/oracle/history-checker.js';
import { HISTORY, HistoryStage } from '../stages/history-stage.js';
import { Stage } from '../stages/stage.js';
import { at, type Mistake, RECOVERABLE, rejectedPosition, Scene, VICTIM } from './exceptions-helpers.js';

function messageOf(channel: string, id: number, offset: number): Message {
  const data = new Uint8Array(4);
  new DataView(data.buffer).setUint32(0, id);
  return { channel, data, binary: false, position: at(offset) };
}

const wrongOrder: Mistake = (scene, channel, meanwhile) => {
  const [first, second] = [scene.request(channel), scene.request(channel)];
  meanwhile();
  first.accept(2);
  second.accept(1);
};

const missedMessage: Mistake = (scene, channel, meanwhile) => {
  scene.subscriber(channel);
  const publish = scene.request(channel);
  meanwhile();
  publish.accept(1);
};

const returnedAfterPurge: Mistake = (scene, channel, meanwhile) => {
  const { purges } = scene.sim.history!;
  const publish = scene.request(channel);
  publish.accept(1);
  scene.sim.time.turn(scene.node(0), () => purges.remove(scene.node(0), channel));
  scene.until('the channel is purged', () => purges.count > 0);
  const from = scene.sim.oracle.moment();
  meanwhile();
  purges.got('a client reads', channel, [messageOf(channel, publish.id, 1)], from);
};

const duplicateAfter =
  (distance: number): Mistake =>
  (scene, channel, meanwhile) => {
    const client = scene.subscriber(channel);
    const ids = Array.from({ length: distance }, () => scene.request(channel).id);
    meanwhile();
    for (const [i, id] of [...ids, ids[0]].entries())
      scene.model.got(client, scene.node(1), messageOf(channel, id, i + 1));
  };

const uncountedOn =
  (index: number): Mistake =>
  (scene, channel, meanwhile) => {
    const client = scene.subscriber(channel, scene.node(index));
    const publish = scene.request(channel);
    meanwhile();
    scene.model.got(client, scene.node(index), messageOf(channel, publish.id, 1));
    publish.accept(1);
  };

const unlistedOn =
  (index: number): Mistake =>
  (scene, channel, meanwhile) => {
    const [from, node] = [scene.sim.oracle.moment(), scene.node(index)];
    meanwhile();
    scene.sim.presence!.model.anomaly(LISTED, 'a member is missing', channel, from, [node]);
  };

const staleHookOn =
  (index: number): Mistake =>
  (scene, channel, meanwhile) => {
    const event = { event: 'join', channel, id: 'a:1', client: 'gone', user: '', info: '', clients: 1, users: 1 };
    scene.sim.presence!.model.recordNotification(scene.node(index), [event as never]);
    meanwhile();
  };

type Event = (scene: Scene, channel: string) => unknown;
const heals: Event = (scene) => scene.split();
const neverHeals: Event = (scene) => scene.split('crashes');
const crashes: Event = (scene) => scene.crash();
const nothing: Event = () => undefined;
const waits =
  (ms: number): Event =>
  (scene) =>
    scene.run(ms);
const has =
  (kind: 'purged' | 'evicted'): Event =>
  (scene, channel) =>
    scene.sim.losses.record(kind, channel);
const anotherHas =
  (kind: 'purged' | 'evicted'): Event =>
  (scene) =>
    scene.sim.losses.record(kind, 'another');

/** A mistake and the event that happens meanwhile. The victim is the channel's replica unless the third value is false. */
type Situation = readonly [Mistake, Event, onVictim?: boolean];

function failuresOf(kind: 'history' | 'presence', [mistake, event, onVictim = true]: Situation): string[] {
  const scene = new Scene({ historyMetaTtlMs: 3000 });
  const channel = scene.channel(kind, onVictim);
  mistake(scene, channel, () => event(scene, channel));
  return scene.failures();
}

/** Runs the event before the operation instead of during it. */
const afterwards =
  (mistake: Mistake): Mistake =>
  (scene, channel, meanwhile) => {
    meanwhile();
    mistake(scene, channel, () => undefined);
  };

function removesSubscriber(scene) {
  scene.sim.cluster.crash(scene.site(1), false);
  scene.until('the node is removed', () => scene.node(0).mesh.cluster.members().length === 3).run(1);
}

const COMPLETE = 'recovered clients have every message';
const LISTED = 'a confirmed subscriber is listed';
const HOOKS = 'presence hooks converge';

/** For each invariant, its exceptions: a description, the exempt situation, and the nearby ones that must fail. */
const CASES: Readonly<Record<string, readonly (readonly [string, Situation, ...Situation[]])[]>> = {
  order: [['a partition', [wrongOrder, heals], [wrongOrder, heals, false], [afterwards(wrongOrder), heals]]],
  'complete counts are exact': [
    ['a subscriber’s node that was declared dead', [uncountedOn(VICTIM), heals], [uncountedOn(1), heals]],
    [
      'a subscriber’s node that crashed after a partition',
      [uncountedOn(1), (scene) => removesSubscriber(scene.split())],
      [uncountedOn(1), removesSubscriber],
    ],
  ],
  deduplication: [
    ['an original beyond the size', [duplicateAfter(10), nothing], [duplicateAfter(9), nothing]],
    ['an expired original', [duplicateAfter(1), waits(5000)], [duplicateAfter(1), waits(4000)]],
    ['a purge', [duplicateAfter(1), has('purged')], [duplicateAfter(1), anotherHas('purged')]],
    ['an eviction', [duplicateAfter(1), has('evicted')], [duplicateAfter(1), anotherHas('evicted')]],
  ],
  [COMPLETE]: [
    [
      'a partition that never heals',
      [missedMessage, neverHeals],
      [missedMessage, heals],
      [missedMessage, neverHeals, false],
    ],
  ],
  [RECOVERABLE]: [
    ['a partition', [rejectedPosition, heals], [rejectedPosition, heals, false], [afterwards(rejectedPosition), heals]],
    ['an eviction', [rejectedPosition, has('evicted')], [rejectedPosition, anotherHas('evicted')]],
    ['an idle channel without messages', [rejectedPosition, waits(5000)], [rejectedPosition, waits(4000)]],
    [
      'the loss of all replicas',
      [rejectedPosition, crashes],
      [rejectedPosition, crashes, false],
      [afterwards(rejectedPosition), crashes],
    ],
  ],
  'purged messages stay deleted': [['a partition', [returnedAfterPurge, heals], [returnedAfterPurge, heals, false]]],
  [LISTED]: [
    ['a partition', [unlistedOn(1), heals], [unlistedOn(1), heals, false], [afterwards(unlistedOn(1)), heals]],
    ['a member’s node that was declared dead', [unlistedOn(VICTIM), heals, false], [unlistedOn(1), heals, false]],
    ['the loss of all replicas', [unlistedOn(1), crashes], [unlistedOn(1), crashes, false]],
  ],
  [HOOKS]: [
    [
      'the crash of a node that reported events during a partition',
      [staleHookOn(VICTIM), neverHeals],
      [staleHookOn(VICTIM), heals],
      [staleHookOn(VICTIM), neverHeals, false],
    ],
    ['the loss of all replicas', [staleHookOn(1), crashes], [staleHookOn(1), crashes, false]],
  ],
};

for (const [invariant, exceptions] of Object.entries(CASES)) {
  const kind = [LISTED, HOOKS].includes(invariant) ? 'presence' : 'history';
  for (const [title, exempt, ...nearby] of exceptions) {
    t.test(`Simulator: "${invariant}" has an exception for ${title}`, async (t) => {
      t.strictSame(failuresOf(kind, exempt), []);
      for (const situation of nearby) t.strictSame(failuresOf(kind, situation), [invariant]);
    });
  }
}

t.test('Simulator: clusters that started separately are partitioned until they merge', async (t) => {
  const stage = new HistoryStage({ nodes: 1, tuning: { profile: 'local' } }).ready();
  const { cluster, oracle, views } = stage.sim;
  const moments = [oracle.moment()];
  const [second, third] = [cluster.addSite(), cluster.addSite()];
  cluster.start(second, []);
  moments.push(stage.run(1000).sim.oracle.moment());
  cluster.start(third, [stage.site(0), second]);
  moments.push(stage.run(5000).sim.oracle.moment());
  t.strictSame(
    moments.map((moment) => views.wasPartitioned('h', moment, moment)),
    [false, true, false],
  );
});

t.test('Simulator: a partition outlasts the processes of one side only if a node has joined them', async (t) => {
  const partitionedAt = (hasSuccessor: boolean): boolean[] => {
    const history = { ...HISTORY, channels: 1 };
    const stage = new HistoryStage({ nodes: 2, history, tuning: { profile: 'local' } }).ready();
    const { cluster, oracle, views } = stage.sim;
    const successor = cluster.addSite();
    stage.partition([0], [1, 2]).until('n2 is alone', () => stage.node(1).mesh.cluster.members().length === 0);
    if (hasSuccessor) cluster.start(successor, [stage.site(1)]);
    stage.run(1000).left(1);
    const moments = [oracle.moment()];
    cluster.start(stage.heal().site(1), [stage.site(0), successor]);
    moments.push(stage.run(10_000).sim.oracle.moment());
    return moments.map((moment) => views.splits.wasSplit('h0', moment, moment));
  };
  t.strictSame(partitionedAt(true), [true, false]);
  t.strictSame(partitionedAt(false), [false, false]);
});

t.test('Simulator: only a channel that was evicted may lack messages or a replica', async (t) => {
  const scene = new Scene({ historyBytes: 20_000 });
  const [large, small] = [scene.channel('history', true), scene.channel('history')];
  scene.publishTexts(0, small, 'one').publishTexts(0, large, 'one').run(300);
  scene.publishTexts(0, large, 'x'.repeat(30_000)).run(300);
  t.strictSame([scene.sim.losses.was('evicted', large), scene.sim.losses.was('evicted', small)], [true, false]);
  t.strictSame(scene.violations, []);
});

for (const [waitMs, expected] of [
  [500, ['history is retained']],
  [4600, []],
] as const) {
  t.test(`Simulator: a leader that loses its messages after ${waitMs} of 5,000 ms`, async (t) => {
    const scene = new Scene();
    const channel = scene.channel('history', true);
    scene.sim.time.turn(scene.node(0), () => scene.sim.history!.publish(scene.node(0), channel));
    scene.run(waitMs).victim.mesh.components.history!.memory.logs.find(channel)!.log.clear();
    t.strictSame(scene.run(1).failures(), expected);
  });
}

t.test('Simulator: a replica may lack its log only if the channel may have been evicted', async (t) => {
  const scene = new Scene({ replicas: 2 });
  scene.publishTexts(0, 'h0', 'one');
  const { nodes } = scene.sim.cluster;
  const replica = nodes.find(({ nodeId, mesh }) => mesh.replicasOf('h0')[1] === nodeId)!;
  const { logs } = replica.mesh.components.history!.memory;
  logs.drop(logs.find('h0')!);
  t.equal(replicaMismatch(nodes, 'h0', true), null);
  t.match(replicaMismatch(nodes, 'h0', false), /holds no log/);
});

/** Reports a publish that missed a subscriber on node `index`, and returns the violated invariants. */
function missedDelivery(index: number, meanwhile: Event, unconfirmed: string[], then: Event = nothing): string[] {
  const scene = new Scene();
  const { oracle, deliveryChecker } = scene.sim;
  scene.subscribed(index, 'c0');
  const publication = oracle.publishing(scene.node(0), 'c0');
  meanwhile(scene, 'c0');
  oracle.done(publication, { success: 0, fail: 0, unconfirmed });
  then(scene, 'c0');
  deliveryChecker.checkFinal();
  return oracle.violations.map(({ invariant }) => invariant);
}

t.test('Simulator: a delivery may be missed only between two nodes that were separated or reported', async (t) => {
  const logsGap: Event = (scene) => scene.sim.oracle.gap(scene.victim, 'c0', 'n1', 'made up');
  const reportsGap: Event = (scene, channel) => {
    logsGap(scene, channel);
    scene.sim.workload.subscribersOf(scene.victim)[0].missed(channel);
  };
  t.strictSame(missedDelivery(VICTIM, heals, [], logsGap), ['clients learn of a loss']);
  t.strictSame(missedDelivery(VICTIM, heals, [], reportsGap), []);
  t.strictSame(missedDelivery(VICTIM, nothing, ['n5'], reportsGap), []);
  t.strictSame(missedDelivery(VICTIM, nothing, ['n4'], reportsGap), ['coverage']);
  t.strictSame(missedDelivery(VICTIM, nothing, [], reportsGap), ['coverage']);
});

t.test('Simulator: a missed delivery needs a gap unless one of its two ends has disconnected', async (t) => {
  const crashOf =
    (index: number): Event =>
    (scene) =>
      scene.sim.cluster.crash(scene.site(index), false);
  const missed = (then: Event): string[] => missedDelivery(VICTIM, nothing, ['n5'], then);
  t.strictSame(missed(crashOf(0)), []);
  t.strictSame(missed(crashOf(VICTIM)), []);
  t.strictSame(
    missed((scene) => scene.unsubscribe(VICTIM, 'c0')),
    [],
  );
  t.strictSame(missed(crashOf(1)), ['no silent loss']);
});

t.test('Simulator: a leaving replica causes a partition only if it is declared dead with its copy', async (t) => {
  for (const isCutOff of [true, false]) {
    const scene = new Scene();
    const { cluster, views, oracle } = scene.sim;
    const channels = [scene.channel('history', true), scene.channel('history')];
    for (const channel of channels) scene.publishTexts(0, channel, 'one');
    const ignore = () => {};
    cluster.leave(scene.site(VICTIM), ignore, ignore);
    if (isCutOff) scene.split();
    scene.run(5000);
    t.strictSame(
      channels.map((channel) => views.wasPartitioned(channel, 0, oracle.moment())),
      [isCutOff, false],
    );
  }
});

t.test(
  'Simulator: the clients of a leaving node without copies may be omitted only if it is declared dead',
  async (t) => {
    for (const isCutOff of [true, false]) {
      const scene = new Scene();
      const { cluster, views, oracle } = scene.sim;
      const node = scene.node(VICTIM);
      const ignore = () => {};
      cluster.leave(scene.site(VICTIM), ignore, ignore);
      if (isCutOff) scene.split();
      scene.run(5000);
      t.equal(views.splits.wasDeclaredDead([node], 0, oracle.moment()), isCutOff);
      t.notOk(views.wasPartitioned(scene.channel('history', true), 0, oracle.moment()));
    }
  },
);

t.test('Simulator: a recent original beyond the size excuses a duplicate only if memory is scarce', async (t) => {
  const failures = (distance, tuning) => {
    const scene = new Scene({ historyRecent: 100, ...tuning });
    duplicateAfter(distance)(scene, scene.channel('history'), () => {});
    return scene.failures();
  };
  t.strictSame(failures(10, { historyBytes: 8000 }), []);
  t.strictSame(failures(9, { historyBytes: 8000 }), ['deduplication']);
  t.strictSame(failures(10, {}), ['deduplication']);
});

t.test('Simulator: a replica that a new node replaces causes a partition only if it still has its copy', async (t) => {
  for (const hasHandedOver of [false, true]) {
    const scene = new Scene();
    const { cluster, views, oracle, history } = scene.sim;
    const isOnVictim = (channel: string): boolean =>
      cluster.nodes.some(({ mesh }) => mesh.replicasOf(channel).includes(scene.victim.nodeId));
    const channels = history!.channels.filter(isOnVictim);
    for (const channel of channels) scene.publishTexts(0, channel, 'one');
    cluster.start(cluster.addSite(), [scene.site(0)]);
    scene.until('a channel has moved in every view', () => !channels.every(isOnVictim));
    const moved = channels.find((channel) => !isOnVictim(channel))!;
    if (hasHandedOver) scene.run(5000);
    cluster.accuse(scene.site(0), scene.site(VICTIM));
    scene.run(1000);
    t.equal(views.wasPartitioned(moved, 0, oracle.moment()), !hasHandedOver);
  }
});

t.test(
  'Simulator: a counted client may lack a message only if it was interrupted while that was buffered',
  async (t) => {
    const failures = (...steps: string[]) => {
      const scene = new Scene();
      const { model, sim } = scene;
      const channel = scene.channel('history');
      const subscribe = (index: number) =>
        sim.oracle.subscribing(new SimSubscriber('client', scene.node(index), false), channel);
      const [counted, other] = [subscribe(1), subscribe(2)];
      const acts = {
        buffered: () => model.counts.buffered(messageOf(channel, 0, 1), counted),
        'another is buffered': () => model.counts.buffered(messageOf(channel, 1, 2), counted),
        leaves: () => sim.oracle.ended(counted),
        'another leaves': () => sim.oracle.ended(other),
        gap: () => sim.oracle.gap(scene.node(1), channel, '', 'made up'),
        'gap elsewhere': () => sim.oracle.gap(scene.node(2), channel, '', 'made up'),
        'filled gap': () => sim.oracle.gap(scene.node(1), channel, 'n1', 'made up'),
      };
      scene.request(channel).accept(1);
      model.accepted[0].success = 1;
      for (const step of steps) acts[step]();
      return scene.failures();
    };
    for (const end of ['leaves', 'gap']) t.strictSame(failures('buffered', end), [], end);
    for (const steps of [
      ['leaves'],
      ['gap', 'buffered'],
      ['another is buffered', 'leaves'],
      ['buffered', 'another leaves'],
      ['buffered', 'gap elsewhere'],
      ['buffered', 'filled gap'],
    ])
      t.strictSame(failures(...steps), ['success is a lower bound'], steps.join(', '));
  },
);

t.test('Simulator: only presence may exceed historyBytes', async (t) => {
  for (const kind of ['presence', 'history'] as const) {
    const scene = new Scene({ historyBytes: 5000, historyQueueBytes: 5000 });
    const channel = scene.channel(kind, true);
    const { logs } = scene.victim.mesh.components.history!.memory;
    const entry = { key: '', by: 0, seq: 0, binary: true, data: new Uint8Array(50_000), headers: '' };
    const channelLog = logs.get(kind === 'presence' ? presenceLogOf(channel) : channel);
    channelLog.epochHistory = [{ epoch: 'made-up', from: 1 }];
    channelLog.log.push(1, entry, 0);
    scene.sim.historyChecker!.check();
    t.strictSame(scene.failures(), kind === 'presence' ? [] : ['resource limits']);
  }
});

t.test('Simulator: the loss of all replicas ends an unseen epoch only if that began earlier', async (t) => {
  const failures = (beginsEarlier) => {
    const scene = new Scene();
    const { losses } = scene.sim;
    const channel = scene.channel('history', true);
    if (beginsEarlier) losses.recordEpoch(at(1).epoch);
    scene.crash();
    if (!beginsEarlier) losses.recordEpoch(at(1).epoch);
    rejectedPosition(scene, channel, () => {});
    return scene.failures();
  };
  t.strictSame([failures(true), failures(false)], [[], [RECOVERABLE]]);
});

t.test('Simulator: a map may lose a write from after a partition only in the merge that ends it', async (t) => {
  const mayHaveForked = (...steps: string[]) => {
    const scene = new Scene();
    const channel = scene.channel('history', true);
    let writtenAt = 0;
    for (const step of steps)
      if (step === 'split') scene.split();
      else if (step === 'write') writtenAt = scene.sim.oracle.moment();
      else scene.sim.losses.record('merged', channel);
    return hostOf(scene.sim).mayHaveForked(channel, writtenAt);
  };
  t.ok(mayHaveForked('split', 'write', 'merge'));
  t.notOk(mayHaveForked('split', 'write'));
  t.notOk(mayHaveForked('write', 'merge'));
  t.notOk(mayHaveForked('split', 'merge', 'write', 'merge'));
});

t.test('Simulator: a pattern may miss a message without a gap only if the partition never heals', async (t) => {
  for (const end of ['heals', 'crashes'] as const) {
    const scene = new Scene();
    const { oracle, historyDeliveries } = scene.sim;
    const channel = scene.channel('history', true);
    const { subscription } = scene.subscriber(channel);
    oracle.expectedByPattern = () => [subscription!];
    const publish = scene.request(channel);
    scene.split(end);
    publish.accept(1);
    historyDeliveries!.checkFinal(false);
    const failures = oracle.violations.map(({ invariant }) => invariant);
    t.strictSame(failures, end === 'heals' ? ['no silent loss'] : []);
  }
});

t.test(
  'Simulator: an owner may lack a route only while its view has a generation that was declared dead',
  async (t) => {
    const violations = (generationsAhead: number): string[] => {
      const stage = new Stage({ nodes: 2 }).ready();
      stage.subscribed(1, 'c0');
      const [owner, member] = [stage.node(0), stage.node(1)];
      owner.mesh.components.channels.find('c0').rows = [];
      const { members } = member.mesh.components.peers.view;
      members[0] = { ...members[0], gen: members[0].gen + generationsAhead };
      stage.sim.directoryChecker.check([owner, member]);
      return stage.sim.oracle.violations.map(({ invariant }) => invariant);
    };
    t.strictSame([violations(1), violations(0)], [[], ['synced directory is complete']]);
  },
);
