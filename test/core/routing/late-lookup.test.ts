import t from 'tap';
import { intercept } from '../../sim/stages/intercept.js';
import { Stage } from '../../sim/stages/stage.js';

t.test(
  "Lookups: a late response does not answer the first lookup after the channel's state was released",
  async (t) => {
    const stage = new Stage({ tuning: { replicas: 1, replicateAllUpTo: 0 } }).ready();
    const channel = stage.channelOwnedBy(2);
    // The local subscriber keeps the channel itself in the table.
    stage.subscribed(0, channel);
    const outdated = intercept(stage, 0, 'lookupAnswer');
    stage.published(0, channel);
    stage.run(1200).subscribed(1, channel);
    const publication = stage.publish(0, channel);
    outdated.release();
    stage.run(100);
    t.match(publication.result, { success: 2, fail: 0 });
  },
);
