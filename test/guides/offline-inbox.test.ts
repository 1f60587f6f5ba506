/** Follows docs/guides/offline-inbox.md in a browser. */
import t from 'tap';
import { missing } from '../missing.js';
import { browserIsMissing, testGuide, waitForText } from './guide.js';

const options = {
  skip: browserIsMissing || missing('curl', '--version'),
  python: ['flask'],
  rewrite: (text) => text.replace('unacknowledgedSeconds: 10', 'unacknowledgedSeconds: 1'),
};

testGuide(t, 'offline-inbox', options, async (t, guide) => {
  const [, backend] = await Promise.all([guide.startDemo(), guide.startBackend('backend.ts')]);
  const tabs = [await guide.openTab('/'), await guide.openTab('/')];
  for (const tab of tabs) await waitForText(tab, '#state', 'Up to date');
  await guide.check('text=Confirmed');
  for (const tab of tabs) await waitForText(tab, 'b', '1');
  await tabs[0].click('button');
  for (const tab of tabs) await waitForText(tab, 'b', '0');
  for (const tab of tabs) await tab.close();
  await guide.check('text=Shipped');
  await guide.waitFor(backend, 'Push to user:ann {"text":"Shipped"}');

  const tab = await guide.openTab('/');
  await waitForText(tab, 'b', '1');
  t.strictSame(await tab.locator('li').allTextContents(), ['Shipped']);
});
