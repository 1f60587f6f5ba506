/** Follows docs/guides/chat.md in a browser. */
import type { Page } from 'playwright-core';
import t from 'tap';
import { Client } from '../node/cluster.js';
import { browserIsMissing, testGuide, waitForText } from './guide.js';

async function send(tab: Page, text: string): Promise<void> {
  await tab.fill('input', text);
  await tab.click('button');
}

testGuide(t, 'chat', { skip: browserIsMissing, python: ['flask'] }, async (t, guide) => {
  await Promise.all([guide.startDemo(), guide.startBackend('backend.ts')]);
  const ann = await guide.openTab('/?user=ann');
  await waitForText(ann, '#online', 'ann');
  await send(ann, '<b>Grüße</b> & more');
  await ann.waitForSelector('li');
  const bob = await guide.openTab('/?user=bob');
  for (const tab of [ann, bob]) await waitForText(tab, '#online', 'ann, bob');

  const token = await (await fetch(`http://${guide.address(3000)}/token?user=eve`)).text();
  const eve = await Client.open(guide.address(6790), `/?token=${token}`);
  const forged = await eve.request({ op: 'publish', channel: 'chat:lobby', data: '{"user":"ann","text":"forged"}' });
  t.match(forged, { code: 'forbidden' }, 'a client cannot publish');
  eve.close();

  await send(bob, 'Hi');
  for (const tab of [ann, bob]) {
    await waitForText(tab, 'li', 'bob: Hi');
    t.strictSame(await tab.locator('li').allTextContents(), ['ann: <b>Grüße</b> & more', 'bob: Hi']);
  }
  await bob.close();
  await waitForText(ann, '#online', 'ann');
});
