import t from 'tap';
import { until } from '../../support/until.js';
import { enforcing, GUARDED, load } from './harness.js';

t.test(
  "as_server: the next client does not get the server's rights after the CPU limit has stopped a call",
  async (t) => {
    const { host, open, sendText } = await load(t, enforcing(), GUARDED, { cpuLimitMs: 200 });
    const [ann, bob] = [await open('ann'), await open('bob')];
    sendText(ann.connection, 'access.as_server(function() while true do end end)');
    await until(() => /stopped: ran longer/.test(JSON.stringify(host.lines)));
    // This callback reuses the thread of the stopped one.
    t.match(await bob.call('mix.mesh.publish_nowait("secret", "x")'), /^clients may not publish to secret/);
  },
);
