/** A subscriber can return with a position after its consumer's, because its acknowledgement was lost or a backup was restored. */
import t from 'tap';
import { MAX_EPOCHS } from '../../../../src/core/history/log/position.js';
import type { Position, Since, SubscribeOutcome, SubscribeSuccess } from '../../../../src/core/message/message.js';
import { quietScenario } from '../../../../src/sim/durable/scenario.js';
import { ConsumerStage } from '../../../sim/stages/consumer-stage.js';

function publish(stage: ConsumerStage, count: number, site = stage.replicas[0]): void {
  for (let i = 0; i < count; i++) stage.publish(site);
}

/** Subscribes without acknowledging anything, and counts the reads of the log. */
function reconnect(stage: ConsumerStage, since?: Since, site = stage.replicas[1]) {
  const { mesh } = site.node!;
  const { reader } = mesh.parts.needHistory();
  const { read } = reader;
  let reads = 0;
  reader.read = (...args) => {
    reads++;
    return read.apply(reader, args);
  };
  const device = { id: 'device', onMessage: () => true };
  const consumer = { name: 'phone', user: 'ann', notify() {} };
  const outcome = stage.result<SubscribeOutcome>(site, (done) =>
    mesh.subscriptions.subscribe(device, stage.id.channel, done, { since, consumer }),
  );
  stage.turn(site, () => mesh.subscriptions.unsubscribeAll(device));
  reader.read = read;
  const { recovered, replay, position } = (outcome as SubscribeSuccess).history!;
  return { recovered, offsets: replay.map((message) => message.position!.offset), position: position!, reads };
}

const inBothForms = (position: Position): Since[] => [position, { ...position, anyEpoch: true }];

t.test(
  'Consumers: a position that a restore has lost is a gap, whether or not its offset is in use again',
  async (t) => {
    const stage = new ConsumerStage();
    const { replicas } = stage;
    publish(stage, 1);
    const kept = reconnect(stage).position;
    const backup = replicas.map(({ disk }) => disk.snapshot());
    const rollBack = stage.model.checkpoint();
    publish(stage, 2);
    const lost = reconnect(stage).position;
    stage.crash(...replicas);
    for (const [i, { disk }] of replicas.entries()) disk.restore(backup[i]);
    stage.cluster.rosters.highestTerm = 0;
    rollBack();
    stage.boot(...replicas).settle();
    for (const offsets of [[1], [1, 2], [1, 2, 3], [1, 2, 3, 4]]) {
      for (const since of inBothForms(lost)) t.match(reconnect(stage, since), { recovered: false, offsets });
      for (const since of inBothForms(kept)) t.match(reconnect(stage, since), { recovered: true, offsets });
      publish(stage, 1);
    }
  },
);

t.test('Consumers: a position that is ahead of a lost acknowledgement is verified without another read', async (t) => {
  const stage = new ConsumerStage();
  const [leader, second] = stage.replicas;
  publish(stage, 2);
  const { position } = reconnect(stage);
  for (const since of inBothForms(position))
    t.match(reconnect(stage, since), { recovered: true, offsets: [1, 2], reads: 1 });
  stage.crash(leader).run();
  publish(stage, 1, second);
  for (const since of inBothForms(position))
    t.match(reconnect(stage, since, second), { recovered: true, offsets: [1, 2, 3], reads: 1 }, 'after a failover');
});

t.test(
  'Consumers: a position stays valid if its epoch is older than those in the response of the leader',
  async (t) => {
    const stage = new ConsumerStage({ nodes: 1 });
    const [site] = stage.replicas;
    publish(stage, 1);
    const { position } = reconnect(stage, undefined, site);
    for (let i = 0; i <= MAX_EPOCHS; i++) publish(stage.crash(site).boot(site).settle(), 1);
    for (const since of inBothForms(position)) t.match(reconnect(stage, since, site), { recovered: true });
  },
);

t.test('Consumers: a position stays valid if the history was trimmed up to the stored one', async (t) => {
  const stage = new ConsumerStage({ channels: [{ ...quietScenario().channels[0], size: 2 }] });
  publish(stage, 5);
  const { position } = reconnect(stage);
  for (const since of inBothForms(position)) t.match(reconnect(stage, since), { recovered: true, offsets: [4, 5] });
});

t.test('Consumers: a position is verified with a leader that does not report the end of the log', async (t) => {
  const stage = new ConsumerStage();
  const { client } = stage.replicas[1].node!.mesh.parts.needHistory().consumers;
  const send = client.send.bind(client);
  client.send = (request, done) => send(request, (outcome) => done({ ...outcome, end: undefined }));
  publish(stage, 2);
  const { position } = reconnect(stage);
  t.match(reconnect(stage, position), { recovered: true, offsets: [1, 2] });
  t.match(reconnect(stage, { ...position, offset: 3 }), { recovered: false, offsets: [1, 2] });
});
