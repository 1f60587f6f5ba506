/** Tests what the console says after two of three storage nodes were killed. */
import t from 'tap';
import { run } from '../../cli/running.js';
import { post, startNode } from '../../node/cluster.js';
import { openWith, TOKEN_SECRET, tokenOf } from '../../node/tokens.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';
import { browserPath, startBrowser } from './browser.js';
import { buttonOf, notice, openTab, refresh, screenshot } from './tabs.js';

t.test('Console: during an outage', { skip: browserPath === null && 'no Chromium' }, async (t) => {
  const directory = temporaryDirectory(t);
  const history = [{ channels: ['room.*', 'jobs'], size: 100, ttlSeconds: 3600, durable: true }];
  const node = await startNode('node-1', {
    cluster: { profile: 'wan' },
    storage: { directory: `${directory}/node-1`, bootstrap: 3 },
    clients: { token: { hmacSecret: TOKEN_SECRET }, subscribe: ['*'] },
    history,
  });
  const others = ['node-2', 'node-3'].map((id) =>
    run(t, [
      `node.id=${id}`,
      `cluster={port: 0, profile: wan, seeds: ["${node.addresses.peers}"]}`,
      'api={port: 0, grpcPort: 0, redisPort: 0}',
      'servers=[]',
      `storage={directory: "${directory}/${id}", bootstrap: 3}`,
      `history=${JSON.stringify(history)}`,
    ]),
  );
  const browser = await startBrowser();
  t.teardown(() => {
    node.mesh.stop();
    return Promise.all([browser.close(), node.close()]);
  });
  await until(() => node.mesh.storage.status()?.state === 'settled');
  await until(
    async () =>
      'messages' in JSON.parse(await post(node, '/v2/consumers.pull', { channel: 'jobs', consumer: 'workers' })),
  );
  await post(node, '/v2/publish', { channel: 'room.1', data: 'before the outage' });
  const client = await openWith(node, await tokenOf('ann'));
  for (const channel of ['news', 'room.1']) await client.request({ op: 'subscribe', channel });
  const url = `http://${node.addresses.api}`;
  const watching = await openTab(t, browser, `${url}/#channels/room.1`);
  await watching.getByText('before the outage').waitFor();
  for (const other of others) other.signal('SIGKILL');
  await until(() => node.mesh.storage.status()?.state === 'waiting');

  await t.test('an open page marks the data that it can no longer refresh', async (t) => {
    await refresh(watching);
    t.match(await watching.getByRole('alert').innerText(), /unavailable.*The data below is from \d\d:/s);
    t.match(await watching.locator('.stale').innerText(), 'before the outage');
  });

  await t.test('the Consumers page says that they are unavailable', async (t) => {
    const page = await openTab(t, browser, `${url}/#consumers`);
    await page.getByText('Worker pools are unavailable.').waitFor();
    t.match(
      await page.locator('#consumers').innerText(),
      /Durable channels are unavailable: .*Devices are unavailable/s,
    );
    await screenshot(page, 'outage-consumers');
  });

  await t.test(
    'a durable channel shows its error and its subscribers, and nothing of the previous channel',
    async (t) => {
      const page = await openTab(t, browser, `${url}/#channels/news`);
      await page.getByText('This channel has no history').waitFor();
      let resume = () => {};
      const resumed = new Promise<void>((resolve) => (resume = resolve));
      await page.route('**/channels.get', (route) => resumed.then(() => route.continue()));
      await page.goto(`${url}/#channels/room.1`);
      await page.locator('h1').getByText('room.1').waitFor();
      t.match(await page.locator('#channels').innerText(), /^Channels\s+room\.1\s+Loading…$/);
      resume();
      t.match(await page.getByRole('alert').innerText(), /unavailable/);
      t.match(await page.locator('#channels').innerText(), /room\.1.*1 subscriber.*Durable/s);
      await screenshot(page, 'outage-channel');
    },
  );

  await t.test('the Overview names the outage, and a publish is not reported as stored', async (t) => {
    const page = await openTab(t, browser, url);
    t.match(await page.locator('.health').innerText(), /Durable channels are unavailable/);
    await page.goto(`${url}/#live/jobs`);
    await buttonOf(page, 'Publish').click();
    t.match(await notice(page, 'bad'), /^Publishing to jobs .*unavailable/);
  });
});
