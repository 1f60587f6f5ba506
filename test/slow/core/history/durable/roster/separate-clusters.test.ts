/** Three new nodes start while they cannot reach the three nodes of a running cluster. */
import t from 'tap';
import { textOf } from '../../../../../sim/stages/history-stage.js';
import { contentOf, MapStage, mapRule, setOf } from '../../../../../sim/stages/map-stage.js';

const RULES = [mapRule(), { channels: ['h*'], size: 100, ttlMs: 3_600_000 }];
const NUMBERS = Array.from({ length: 12 }, (_, i) => i);
const [OLD, NEW] = [
  [0, 1, 2],
  [3, 4, 5],
];

function write(stage, index, text) {
  for (const i of NUMBERS) stage.publishTexts(index, `h${i}`, text).write(index, setOf(text, '1'), `m${i}`);
}

function startApart(gateways, beginAlone, prepare = (_stage) => {}) {
  const stage = new MapStage({}, { tuning: { profile: 'local' }, roles: { gateways } }).setRules(RULES);
  const { cluster } = stage.sim;
  write(stage, 0, 'kept');
  for (const _ of NEW) cluster.addSite();
  for (const site of cluster.sites) site.history = RULES;
  cluster.world.tuning.beginAlone = beginAlone;
  prepare(stage.partition(OLD, NEW));
  for (const index of NEW) cluster.start(stage.site(index), cluster.sites);
  return stage.run(15_000);
}

const phasesOf = (stage) => [...new Set(NEW.map((index) => stage.node(index).mesh.phase))];

function contentsAfterMerge(stage) {
  stage.heal().run(40_000);
  const contents = NUMBERS.flatMap((i) => [
    stage.call(3, (mesh, done) => mesh.history.read(`h${i}`, { limit: 10 }, done)).messages.map(textOf),
    Object.keys(contentOf(stage.read(3, {}, `m${i}`))),
  ]);
  return [...new Set(contents.map(String))];
}

for (const bootstrap of ['auto', 'never'])
  t.test(`Separate clusters: gateways wait for unreachable seeds with bootstrap: ${bootstrap}`, async (t) => {
    const stage = startApart(NEW, bootstrap);
    t.strictSame(phasesOf(stage), ['joining']);
    t.match(stage.node(3).mesh.notReadyReasons().join(), /only gateways have been found/);
    t.strictSame(contentsAfterMerge(stage), ['kept']);
  });

t.test('Separate clusters: gateways start without stopped full nodes, except with bootstrap: never', async (t) => {
  const stopAll = (stage) => {
    for (const index of OLD) stage.heal().sim.cluster.crash(stage.site(index), false);
  };
  t.strictSame(phasesOf(startApart(NEW, 'auto', stopAll)), ['ready']);
  t.strictSame(phasesOf(startApart(NEW, 'never', stopAll)), ['joining']);
});

for (const [title, gateways, bootstrap] of [
  ['gateways', NEW, 'always'],
  ['full nodes', [], 'auto'],
])
  t.test(`Separate clusters: the writes of new ${title} do not replace an older history`, async (t) => {
    const stage = startApart(gateways, bootstrap);
    write(stage, 3, 'new');
    t.strictSame(contentsAfterMerge(stage), ['kept']);
  });

t.test('Separate clusters: a history keeps its age when all its replicas restart in turn', async (t) => {
  const stage = startApart([], 'auto');
  write(stage, 3, 'new');
  for (const index of OLD) {
    stage.left(index).sim.cluster.start(stage.site(index), [stage.site((index + 1) % 3)]);
    stage.run(2000);
  }
  t.strictSame(contentsAfterMerge(stage), ['kept']);
});
