/** Follows docs/guides/offline-inbox.md in a browser. */
import t from 'tap';
import { missing } from '../missing.js';
import { browserIsMissing, testGuide, waitForText } from './guide.js';

const options = { skip: browserIsMissing || missing('curl', '--version'), python: ['flask'] };

testGuide(t, 'offline-inbox', options, async (t, guide) => {
  await Promise.all([guide.startDemo(), guide.startBackend('backend.ts')]);
  const phone = await guide.openTab('/?device=phone');
  await waitForText(phone, '#state', 'Up to date');
  await guide.check('text=Confirmed');
  await phone.close();
  await guide.check('text=Shipped');

  for (const [device, expected] of Object.entries({ phone: ['Shipped'], laptop: ['Confirmed', 'Shipped'] })) {
    const tab = await guide.openTab(`/?device=${device}`);
    await waitForText(tab, 'li', 'Shipped');
    t.strictSame(await tab.locator('li').allTextContents(), expected, device);
  }
});
