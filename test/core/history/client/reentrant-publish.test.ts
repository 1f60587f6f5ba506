import t from 'tap';
import { bytes, HistoryStage, textOf } from '../../../sim/stages/history-stage.js';

t.test("Backfill: a message that a subscriber's callback publishes does not overtake the current one", async (t) => {
  // A leader without other replicas commits a message at once.
  const stage = new HistoryStage({ nodes: 1 }).ready();
  const node = stage.node(0);
  const onMessage = (message) => {
    if (textOf(message) === 'missed') node.mesh.publish({ channel: 'h0', data: bytes('reply'), binary: false });
    return true;
  };
  const observer = stage.client(0);
  for (const client of [stage.client(0, { onMessage }), observer]) stage.join(0, client, 'h0');
  stage.publishTexts(0, 'h0', 'first');

  const receiver = node.mesh.components.history.receivers.find('h0');
  const losing = t.capture(receiver, 'receive', () => ({ success: 0, fail: 0 }));
  stage.publishTexts(0, 'h0', 'missed');
  losing.restore();
  stage.sim.time.turn(node, () => receiver.backfill());
  stage.run(100);
  t.strictSame(observer.got, ['first', 'missed', 'reply']);
});
