/** A presence event may be repeated after a change of leader, but only if the replicas could not learn of its delivery. */
import t from 'tap';
import { PresenceModel } from '../../../../src/sim/oracle/presence-model.js';
import { Network } from '../../../../src/sim/world/network.js';

/** The leader delivers an event at 1 s and crashes at 9 s. Its replica then repeats the event. */
function anomaliesIfBlockedAt(blockedAt: number, blocked = 'n2', leads = true): number {
  const time = { now: 1000 };
  const network = new Network(time);
  const model = new PresenceModel({ moment: () => time.now }, () => time.now);
  const mesh = { replicasOf: () => ['n1', 'n2'], peekLog: () => undefined, history: { explain: () => ({ leads }) } };
  const [leader, replica, other] = ['n1', 'n2', 'n3'].map((name) => ({
    name,
    nodeId: name,
    mesh,
    site: { address: name },
    stalledUntil: 0,
  }));
  const events = [{ channel: 'room', id: 'e-1:1', event: 'join', client: '1' }];
  model.recordNotification(leader, events)();
  time.now = blockedAt;
  network.hold(network.place('n1'), network.place(blocked));
  time.now = 9000;
  model.ended(leader, [replica, other], network);
  model.recordNotification(replica, events);
  return model.anomalies.length;
}

t.test(
  'Presence check: allows a repeated event if the leader was cut off from its delivery until its crash',
  async (t) => {
    t.equal(anomaliesIfBlockedAt(1000), 0);
  },
);

t.test('Presence check: reports a repeated event if the link was blocked later, or leads to no replica', async (t) => {
  t.equal(anomaliesIfBlockedAt(5000), 1);
  t.equal(anomaliesIfBlockedAt(1000, 'n3'), 1);
});

t.test('Presence check: allows a repeated event if the hook finished after its node had stopped leading', async (t) => {
  t.strictSame([anomaliesIfBlockedAt(5000, 'n2', false), anomaliesIfBlockedAt(5000, 'n2', true)], [0, 1]);
});
