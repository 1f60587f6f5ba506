/** Kills real processes while clients reconnect to other nodes and recover from their positions. */
import t from 'tap';
import { until } from '../until.js';
import { Cluster } from './cluster.js';
import { Crowd, withHistory } from './history/crowd.js';

const KEPT = 1000;

t.test(
  'Recovery: subscribers continue on other nodes without gaps or duplicates when leaders are killed',
  async (t) => {
    const cluster = await Cluster.start(4, withHistory(KEPT));
    t.teardown(() => cluster.stop());
    const [first, second, ...rest] = cluster.nodes;
    const crowd = await Crowd.begin(t, cluster, {
      kept: KEPT,
      channels: 16,
      followers: 32,
      writers: 2,
      perSecond: 200,
    });
    const goOn = () => {
      const goal = crowd.book.accepted + 100;
      return until(() => crowd.book.accepted > goal, 'messages are accepted');
    };
    await goOn();
    await first.end('SIGKILL');
    await cluster.agrees([second, ...rest]);
    await first.start();
    await cluster.agrees();
    await goOn();
    await second.end('SIGKILL');
    await goOn();
    await crowd.settleUp(t);
    t.ok(crowd.recovered > 0 && crowd.book.successions > 0, 'subscribers recovered and leaders changed');
  },
);
