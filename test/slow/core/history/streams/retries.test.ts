/** Writes to resumable streams whose leader or response is lost. */
import t from 'tap';
import { resumableChannelOf } from '../../../../../src/core/channels/internal-names.js';
import { DEFAULTS } from '../../../../../src/core/mesh-options.js';
import { replicasIn } from '../../../../../src/sim/durable/oracle/roster-model.js';
import { DurableStage } from '../../../../sim/stages/durable-stage.js';

const NAME = 'answer';
const CHANNEL = resumableChannelOf(NAME);
const CREATE = {
  op: 'create',
  settings: { contentType: '', format: '', ttlSeconds: null, expiresAt: null },
  close: false,
};
const CLOSE = { op: 'append', format: '', close: true, producer: null, seq: null };

function leaderOf({ cluster }) {
  const [{ nodeId }] = replicasIn(cluster.rosters.newestSettled(), CHANNEL);
  return cluster.sites.find((site) => site.nodeId === nodeId);
}

/** Starts a write without data, and returns the array that receives its result. */
function begin(stage, site, action) {
  const results = [];
  stage.turn(site, () => site.node.mesh.streams.write(NAME, action, new Uint8Array(0), (one) => results.push(one)));
  return results;
}

function resultOf(stage, results) {
  stage.sim.waitFor(() => (results.length > 0 ? null : 'the write has no result'));
  return results[0];
}

const write = (stage, site, action) => resultOf(stage, begin(stage, site, action));

t.test('Stream retries: a create that only its leader has stored leaves no state without entries', async (t) => {
  const outcomes = new Set();
  for (let ms = 0; ms < 14; ms++) {
    const stage = new DurableStage();
    const leader = leaderOf(stage);
    begin(stage, leader, CREATE);
    stage.run(ms).cluster.split([leader]);
    stage.run(50).crash(leader).settle().cluster.heal();
    stage.boot(leader).settle();
    const { outcome } = write(stage, leader, CREATE);
    outcomes.add(outcome);
    const stored = stage.cluster.sites.map(({ disk }) => disk.logs.get(CHANNEL).entries.size);
    t.strictSame(stored, [1, 1, 1], `the leader was cut off after ${ms} ms, and the next create was ${outcome}`);
  }
  t.strictSame([...outcomes].sort(), ['unchanged', 'written']);
});

/** Closes the stream through a diskless node that misses the response, and retries after `meanwhile` has run. */
function retriedClose(meanwhile) {
  const stage = new DurableStage();
  const { cluster } = stage;
  const [gateway] = cluster.gateways;
  const leader = leaderOf(stage);
  cluster.start(gateway, cluster.sites);
  write(stage.run(1000), leader, CREATE);
  const results = begin(stage, gateway, CLOSE);
  cluster.hold(leader, gateway, ['data']);
  stage.run(50);
  for (const action of meanwhile) write(stage, leader, action);
  stage.run(DEFAULTS.requestTimeoutMs + 100).cluster.heal();
  return resultOf(stage, results);
}

t.test('Stream retries: a close reports the end of the data, or fails if the stream was deleted since', async (t) => {
  t.match(retriedClose([]), { outcome: 'written', tail: { offset: 1 }, closed: true });
  for (const meanwhile of [[{ op: 'delete' }], [{ op: 'delete' }, CREATE]])
    t.match(retriedClose(meanwhile), { outcome: 'unavailable', problem: /was deleted/ });
});

t.test('Stream retries: a retry that waits in a buffer during a long pause is not stored again', async (t) => {
  const stage = new DurableStage();
  const { cluster, sim } = stage;
  const [gateway] = cluster.gateways;
  const leader = leaderOf(stage);
  const append = (site) =>
    stage.turn(site, () => site.node.mesh.streams.write(NAME, { ...CLOSE, close: false }, Uint8Array.of(1), () => {}));
  cluster.start(gateway, cluster.sites);
  write(stage.run(1000), leader, CREATE);
  cluster.hold(leader, gateway, ['data']);
  append(gateway);
  stage.run(50).cluster.hold(gateway, leader, ['data']);
  stage.run(DEFAULTS.requestTimeoutMs + 200);
  sim.time.skip(600_000);
  append(leader);
  stage.run(50).cluster.heal();
  stage.run(1000);
  t.equal(leader.disk.logs.get(CHANNEL).entries.size, 3, 'the stream has its create and two appends');
});
