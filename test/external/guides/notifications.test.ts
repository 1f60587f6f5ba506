/** Follows docs/guides/notifications.md in a browser. */
import t from 'tap';
import { status } from '../../cli/running.js';
import { missing } from '../../support/missing.js';
import { browserIsMissing, testGuide, waitForText } from './guide.js';

const options = { skip: browserIsMissing || missing('curl', '--version'), python: ['flask'] };

testGuide(t, 'notifications', options, async (t, guide) => {
  const [demo] = await Promise.all([guide.startDemo(), guide.startBackend('backend.ts')]);
  const tabs = [];
  for (const user of ['ann', 'ann', 'bob']) {
    tabs.push(await guide.openTab(`/?user=${user}`));
    await waitForText(tabs.at(-1)!, '#state', `Connected as ${user}`);
  }
  await guide.check('/ship');

  const token = await (await fetch(`http://${guide.address(3000)}/token?user=bob`)).text();
  t.equal(await status(guide.address(6790), `/sse?channel=user:ann&token=${token}`), 403);
  t.equal(await status(guide.address(6790), '/sse?channel=user:ann'), 401);

  guide.killFirstNode(demo);
  await guide.waitFor(demo, 'SIGKILL');
  t.match(await guide.run('/ship'), 'Delivered to 0', 'no tab is connected while the node is down');
  demo.child.stdin?.write('1\n');
  for (const tab of tabs.slice(0, 2)) await tab.waitForSelector('li:nth-child(2)');
  t.strictSame(await Promise.all(tabs.map((tab) => tab.locator('li').count())), [2, 2, 0]);

  await waitForText(tabs[2], '#state', 'Connected as bob');
  await guide.check('campaign.ts');
  await waitForText(tabs[2], 'li', 'The sale has started');
});
