/** A leader that steps down discards its uncommitted changes. The retention of the log must not depend on them. */
import t from 'tap';
import { presenceLogOf } from '../../../src/core/channels/presence-log-name.js';
import { HistoryStage } from '../../sim/stages/history-stage.js';

const LOG = presenceLogOf('p0');

/** Makes the leader discard a change, and returns true if its log then survives a shortage of memory. */
function survivesEviction(discarded) {
  const stage = new HistoryStage({ nodes: 2 }).ready();
  const index = [0, 1].find((i) => stage.node(i).nodeId === stage.node(0).mesh.replicasOf(LOG)[0]);
  const node = stage.node(index);
  const { subscriptions, components } = node.mesh;
  const { logs, leadership } = components.history.memory;
  const client = stage.client(index);
  const options = { presence: { user: 'ann', info: '' } };
  const change = (event) =>
    stage.sim.time.turn(node, () =>
      event === 'join'
        ? subscriptions.subscribe(client, 'p0', () => {}, options)
        : subscriptions.unsubscribe(client, 'p0'),
    );
  for (const event of discarded === 'join' ? ['join', 'leave'] : ['join']) {
    change(event);
    stage.run(1000);
  }
  change(discarded);
  stage.until('the change is written', () => logs.find(LOG).leaderState.uncommitted.length > 0);
  leadership.close(logs.find(LOG));
  components.tuning.historyBytes = 0;
  logs.evict();
  return logs.find(LOG)?.log.length > 0;
}

t.test('Presence log: is not evicted if the leave of its last member was discarded', async (t) => {
  t.equal(survivesEviction('leave'), true);
});

t.test('Presence log: can be evicted if the join of its only member was discarded', async (t) => {
  t.equal(survivesEviction('join'), false);
});
