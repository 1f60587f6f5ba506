/** Checks that the page of examples/payments stays equal to PostgreSQL, as docs/guides/live-state.md promises. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { packagePath } from '../../../src/runtime/package-path.js';
import { until } from '../../support/until.js';
import { browserPath } from '../console/browser.js';
import { checkPage, startPayments, TEAM, versionIn } from './payments.js';
import { pgBouncerIsMissing } from './postgres.js';

const skip = pgBouncerIsMissing || (browserPath === null && 'Chromium is not installed');
const channel = `team:${TEAM}`;
const ORDER = { customer: '<b>Café</b> "1"', cents: 1250 };
/** The number of commits before, during and after each crash. */
const COMMITS = 6;
const versionsUpTo = (last: number) => Array.from({ length: last }, (_, i) => i + 1);

/** Writes through both backends with four concurrent writers, until `action` has finished. */
async function whileWriting(backends, action: (moreCommits: () => Promise<void>) => Promise<void>): Promise<void> {
  let [commits, limit, isDone] = [0, 0, false];
  const write = async ({ post }) => {
    await post('/payments/rolled-back', ORDER);
    const { payment } = await post('/payments', { ...ORDER, cents: 100 + commits });
    if (!payment) return false;
    commits++;
    for (const status of [[], ['paid'], ['failed'], ['paid', 'refunded']][payment.id % 4])
      if ((await post('/payments/status', { id: payment.id, status })).version) commits++;
    return true;
  };
  const writers = [...backends, ...backends].map(async (backend) => {
    while (!isDone) await until(() => isDone || (commits < limit && write(backend)), 'a backend commits');
  });
  const moreCommits = () => {
    const target = commits + COMMITS;
    // The writers continue into the next crash. The limit keeps a slow restart from producing thousands of rows.
    limit = target + 3 * COMMITS;
    return until(() => commits >= target, 'transactions commit');
  };
  try {
    await action(moreCommits);
  } finally {
    isDone = true;
    await Promise.all(writers);
  }
}

t.test('Example payments', { skip }, async (t) => {
  const { postgres, bouncer, pool, cluster, relay, backends, openTab, api } = await startPayments(t);
  const [dan, eve] = [await openTab('dan'), await openTab('eve', backends[1])];
  // A page loads once when it opens, and once more when it has subscribed.
  await until(() => dan.loads === 2 && eve.loads === 2, 'the pages have subscribed');
  const [node] = cluster.nodes;
  const pay = () => backends[0].post('/payments', ORDER);
  const outboxIsEmpty = async () => (await pool.query('SELECT FROM lumesh_outbox')).rowCount === 0;

  await t.test('each commit arrives once and in order while every part crashes in turn', async (t) => {
    let removal: number;
    await whileWriting(backends, async (moreCommits) => {
      /** Kills a part while the backends are writing and the relay is sending. */
      const crash = async ({ kill, restart }, whileDown = async () => {}) => {
        await until(outboxIsEmpty);
        const received = dan.versions.length;
        await Promise.all([moreCommits(), until(() => dan.versions.length > received, 'messages arrive')]);
        await kill();
        await whileDown();
        await restart();
        await moreCommits();
      };
      await crash(backends[0], moreCommits);
      await crash(postgres);
      await crash(bouncer);
      await crash(relay, async () => {
        await until(async () => {
          removal = (await backends[1].post('/members', { name: 'eve', active: false })).version;
          return removal !== undefined;
        });
        // The backend crashes before anything has told lumesh about the removal.
        await backends[1].kill();
        await moreCommits();
        await backends[1].restart();
      });
      await crash({ kill: () => cluster.kill([node]), restart: () => cluster.start([node]) }, moreCommits);
    });

    await checkPage(t, dan.page, pool, 'the page equals the database');
    await until(outboxIsEmpty);
    const versions = versionsUpTo(await versionIn(pool));
    t.comment(`${versions.length} commits; the removal is version ${removal}`);
    const { messages } = await api('history', { channel, limit: 10_000 });
    const stored = messages.map(({ data }) => JSON.parse(data).version);
    t.strictSame(stored, versions, 'the channel has each commit once and in order');
    t.strictSame(dan.versions, versions, 'the page has received each commit once and in order');
    t.equal(dan.loads, 2, 'the page has needed no further load');

    t.ok(eve.versions.length > 0 && Math.max(...eve.versions) < removal, 'a removed member gets no later change');
    await eve.page.getByText('You are not a member of this team.').waitFor();
    t.match(await backends[1].post('/payments', ORDER, 'eve'), { error: 'not a member' });
    await eve.page.close();
  });

  await t.test("the page's buttons and the guide's statements work", async (t) => {
    const { page } = dan;
    page.on('dialog', (dialog) => dialog.accept());
    const version = await versionIn(pool);
    await page.getByText('Add and roll back').click();
    await page.getByText('The transaction was rolled back').waitFor();
    for (const [i, name] of ['Add a payment', 'Settle', 'Refund', 'Restore'].entries()) {
      await page.getByRole('button', { name }).first().click();
      await page.locator(`#version:text-is("${version + i + 1}")`).waitFor();
    }
    const guide = readFileSync(packagePath('docs/guides/live-state.md'), 'utf8');
    for (const [, sql] of guide.matchAll(/```sql\n(.*?)```/gs)) await pool.query(sql.replaceAll('acme', TEAM));
    await page.getByText('Hill Farm').waitFor();
    await until(outboxIsEmpty);
    t.match(JSON.stringify(await api('tokens.revocations', {})), '"user":"bob"');
    await checkPage(t, page, pool, 'the page equals the database');
    t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360, 'the page fits a phone');
  });

  await t.test('the page ignores a repeated version, and loads again after a skipped one', async (t) => {
    const { loads } = dan;
    await pool.query('INSERT INTO lumesh_outbox (payload) VALUES ($1)', [{ channel, data: await pay() }]);
    await pay();
    await checkPage(t, dan.page, pool, 'the repeated payment counts once');
    t.equal(dan.loads, loads);

    // The first load fails, and another payment arrives while the response to the second one is in transit.
    await dan.page.route(
      '**/state?*',
      async (route) => {
        const response = await route.fetch();
        const { version } = await pay();
        await until(() => dan.versions.includes(version));
        await route.fulfill({ response });
      },
      { times: 1 },
    );
    await dan.page.route('**/state?*', (route) => route.abort(), { times: 1 });
    await pool.query(`UPDATE teams SET version = version + 1; UPDATE payments SET cents = cents + 1`);
    await pay();
    await checkPage(t, dan.page, pool, 'the page has the change that had no message');
    t.equal(dan.loads, loads + 1);
  });

  await t.test('the page loads while lumesh is down, and loads again after a failed recovery', async (t) => {
    // Without a token, this page stays disconnected until its missed message has been removed.
    await dan.page.route('**/token?*', (route) => route.abort());
    await api('tokens.revoke', { user: 'dan' });
    await dan.page.getByText('Connecting').waitFor();
    await pay();
    await until(outboxIsEmpty);
    t.notOk((await api('history.purge', { channel })).error);
    await dan.page.unroute('**/token?*');
    await checkPage(t, dan.page, pool, 'the page has the change that it could not recover');

    await cluster.kill();
    t.ok((await pay()).version, 'the backend commits without lumesh');
    await dan.page.reload();
    await checkPage(t, dan.page, pool, 'the page loads without lumesh');
  });
});
