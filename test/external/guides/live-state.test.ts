/** Follows docs/guides/live-state.md in a browser. outbox/payments.test.ts covers its section about databases. */
import t from 'tap';
import { missing } from '../../support/missing.js';
import { browserIsMissing, testGuide, waitForText } from './guide.js';

const options = { skip: browserIsMissing || missing('curl', '--version'), python: ['flask'] };

testGuide(t, 'live-state', options, async (_, guide) => {
  await Promise.all([guide.startDemo(), guide.startBackend('backend.ts')]);
  const post = (path: string, body: object) =>
    fetch(`http://${guide.address(6789)}${path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    });
  await guide.check('status=packed');
  const tab = await guide.openTab('/');
  await waitForText(tab, '#orders', '17: packed');
  await guide.check('status=shipped');
  await waitForText(tab, '#orders', '17: packed, 18: shipped');
  await guide.check('status=delivered');
  await waitForText(tab, '#orders', '18: shipped');
  await post('/v2/map.clear', { channel: 'orders' });
  await guide.check('status=packed');
  await waitForText(tab, '#orders', '17: packed');
});
