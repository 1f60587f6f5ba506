/** Tests what the console shows about job queues and inboxes. Set SCREENSHOTS to a directory to save the pages. */
import t from 'tap';
import { luaFolder, startNode } from '../../node/cluster.js';
import { openWith, TOKEN_SECRET, tokenOf } from '../../node/tokens.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';
import { browserPath, startBrowser } from './browser.js';

t.test(
  'Console: shows backlogs, losses and blocked pools',
  { skip: browserPath === null && 'no Chromium' },
  async (t) => {
    const node = await startNode('node-1', {
      storage: { directory: temporaryDirectory(t), bootstrap: 1 },
      history: [
        { channels: ['lossy'], size: 3, ttlSeconds: 3600, durable: true, whenFull: 'drop' },
        { channels: ['jobs', 'mail*', 'user:*'], size: 100, ttlSeconds: 3600, durable: true },
      ],
      clients: { token: { hmacSecret: TOKEN_SECRET }, subscribe: ['*'] },
      consumers: { maxPending: 2 },
      servers: [{ port: 0, bind: '127.0.0.1', entry: `${luaFolder}entry.websocket.lua` }],
    });
    const browser = await startBrowser();
    t.teardown(() => Promise.all([browser.close(), node.close()]));
    const url = `http://${node.addresses.api}`;
    const call = (method, params) =>
      fetch(`${url}/v2/${method}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(params),
      });
    const publish = (channel, count) => call('batch', { publishes: Array(count).fill({ channel, data: 'job' }) });
    await until(async () => (await call('consumers.pull', { channel: 'lossy', consumer: 'slow' })).ok);
    await publish('lossy', 8);
    await publish('jobs', 20);
    for (const _ of [1, 2])
      await call('consumers.pull', { channel: 'jobs', consumer: 'resize', max: 10, leaseSeconds: 600 });
    for (const [user, backlog] of Object.entries({ ann: 1, bob: 4 })) {
      await publish(`user:${user}`, backlog);
      const client = await openWith(node, await tokenOf(user));
      await client.request({ op: 'subscribe', channel: `user:${user}`, consumer: 'phone' });
      client.close();
    }

    const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    const errors = [];
    page.on('pageerror', (error) => errors.push(String(error)));
    const open = async (name, text) => {
      await page.goto(`${url}/#${name}`);
      await page.locator(`#${name}`).getByText(text).first().waitFor();
      if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/jobs-${name}.png` });
    };
    const column = (type, title) => page.locator(`[data-type=${type}] td[data-label=${title}]`).allInnerTexts();

    await open('refusals', 'consumer missed');
    await open('overview', /^The pool resize on jobs gets no new jobs, because its workers hold 2 unacknowledged jobs/);
    t.notMatch(await page.locator('#overview .health').innerText(), /retention|unavailable/i, 'the banner is current');
    t.match(await page.locator('#overview .past').innerText(), /\d\d:\d\d:\d\d\s+node-1: .*retention/i);
    await open('channels', 'Job queue');
    let resume = () => {};
    const resumed = new Promise<void>((resolve) => (resume = resolve));
    await page.route('**/consumers.list', (route) => resumed.then(() => route.continue()));
    await page.goto(`${url}/#consumers`);
    await page.locator('#consumers').getByText('Loading…').waitFor();
    resume();
    await open('consumers', 'bob');
    t.strictSame(await column('pull', 'Consumer'), ['resize', 'slow'], 'the largest lag is first');
    t.strictSame(await column('pull', 'Missed'), ['0', '5']);
    t.strictSame(await column('subscription', 'User'), ['bob', 'ann']);
    await page.locator('[data-type=subscription]').getByRole('button', { name: 'User' }).click();
    await until(
      async () => String(await column('subscription', 'User')) === 'ann,bob',
      'the devices are sorted by user',
    );
    await page.fill('#consumers input[name=user]', 'bob');
    await until(async () => String(await column('subscription', 'User')) === 'bob', 'only one user is listed');

    const pool = { channel: 'mail', consumer: 'sender' };
    const pull = async () => (await (await call('consumers.pull', { ...pool, maxAttempts: 1 })).json()).messages;
    await publish('mail', 1);
    await call('consumers.release', { ...pool, leases: [(await pull())[0].lease], error: '<b>no such mailbox</b>' });
    await page.fill('#consumers input[name=user]', '');
    await open('overview', 'The pool sender on mail has 1 dead letter;');
    for (const user of ['cy', 'dee', 'eve', 'edce584961b548211cbc1fc7ad39d07a']) {
      const client = await openWith(node, await tokenOf(user));
      for (let i = 0; i < 8; i++)
        await client.request({ op: 'subscribe', channel: `user:${user}`, consumer: `tab-${i}` });
      client.close();
    }
    await open('consumers', '<b>no such mailbox</b>');
    await page.getByRole('button', { name: 'Show 24 more' }).waitFor();
    t.equal(await page.locator('[data-label="Dead letters"] .bad-text').innerText(), '1');
    for (const [width, maxHeight] of [
      [360, 4000],
      [1280, 1500],
    ]) {
      await page.setViewportSize({ width, height: 800 });
      const height = await page.evaluate('document.documentElement.scrollHeight');
      t.ok(height < maxHeight, `the page is ${height} pixels tall at a width of ${width}`);
      if (process.env.SCREENSHOTS)
        await page.screenshot({ path: `${process.env.SCREENSHOTS}/consumers-${width}.png`, fullPage: true });
    }
    await page.getByRole('button', { name: 'Show 24 more' }).click();
    await until(async () => (await column('subscription', 'User')).length === 34, 'all devices are listed');
    const overflow = page
      .locator('[data-type=subscription] .frame')
      .evaluate((one) => one.scrollWidth - one.clientWidth);
    t.equal(await overflow, 0, 'a long user ID hides no column');
    await page.getByRole('button', { name: 'Retry' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Retry' }).click();
    await page.getByText('Retried 1 dead letter of sender on mail.').waitFor();
    t.equal((await pull())[0].retryOf.error, '<b>no such mailbox</b>');
    t.strictSame(errors, []);
  },
);
