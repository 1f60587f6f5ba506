/** Uses the AI chat example in a browser, with its own configuration and packages, on three nodes. */
import { SignJWT } from 'jose';
import type { Page, Route } from 'playwright-core';
import t from 'tap';
import { status } from '../../cli/running.js';
import { until } from '../../support/until.js';
import { ANSWER, skip, startExample } from './ai-chat.js';

/** Returns the URL of the page's next read. */
const nextRead = async (page: Page): Promise<URL> => new URL((await page.waitForRequest(/live=long-poll/)).url());

t.test('AI chat example', { skip, timeout: 600_000 }, async (t) => {
  const { openTab, backend, nodeAt } = await startExample(t);
  const page = await openTab();
  let answers = 0;
  const answer = () => page.locator('.assistant').nth(answers - 1);
  const ask = async (question: string): Promise<void> => {
    answers++;
    await page.getByLabel('Question').fill(question);
    await page.getByRole('button', { name: 'Ask' }).click();
    await answer().filter({ hasText: ' 10' }).waitFor();
  };
  const checkAnswer = async (what: string): Promise<void> => {
    await answer().filter({ hasText: ' 200' }).waitFor();
    await page.waitForSelector('[role=status]:text-is("ready")');
    t.strictSame(await page.locator('.assistant').allTextContents(), Array(answers).fill(ANSWER), what);
  };

  await ask('Count, please');
  const [{ host, pathname }] = await Promise.all([nextRead(page), page.reload()]);
  await checkAnswer('the answer continues after a reload');
  t.equal(await status(host, pathname), 401, 'the stream needs a token');
  await page.reload();
  await checkAnswer('a finished answer is shown after a reload');

  // The page's second read is held back until its token has expired.
  const laterRead = /offset=\d/;
  const holdRead = async (route: Route): Promise<void> => {
    const { host, pathname, searchParams } = new URL(route.request().url());
    await until(async () => (await status(host, `${pathname}?token=${searchParams.get('token')}`)) === 401);
    await route.continue();
  };
  await page.route(laterRead, holdRead, { times: 1 });
  await Promise.all([page.waitForResponse((response) => response.status() === 401), ask('Count again')]);
  await checkAnswer('the answer continues after the token has expired');

  await ask('Count once more');
  await Promise.all([page.waitForEvent('requestfailed'), page.context().setOffline(true)]);
  await page.waitForEvent('requestfailed', (request) => request.url().includes('live='));
  await page.context().setOffline(false);
  await checkAnswer('the answer continues after the connection has broken');

  await ask('Count, with an image');
  await checkAnswer('the answer continues after an image of 1.7 MB');
  const image = await answer()
    .locator('img')
    .evaluate((img) => [img.naturalWidth, img.src.length > 2_200_000]);
  t.strictSame(image, [96, true], 'the image is complete');

  await ask('Count, although a node fails');
  nodeAt((await nextRead(page)).port).signal('SIGKILL');
  await checkAnswer("the answer continues after the page's node was killed");

  // The token must outlast the wait, because no backend can renew it.
  await page.route(/\/api\/(chat|answer)/, async (route) => {
    const located = await (await route.fetch()).json();
    await route.fulfill({ json: { ...located, url: await withLongToken(located.url) } });
  });
  await ask('Count, although the backend fails');
  backend.signal('SIGKILL');
  await page.waitForSelector('[role=status]:text-is("The answer was cut off.")');
  const partial = (await answer().textContent())!;
  t.ok(ANSWER.startsWith(partial) && partial !== ANSWER, 'the page keeps the text that was written');
  t.ok(await page.getByRole('button', { name: 'Ask' }).isEnabled());
});

async function withLongToken(url: string): Promise<string> {
  const token = new SignJWT({ sub: 'ann' }).setProtectedHeader({ alg: 'HS256' }).setExpirationTime('5m');
  return url.replace(/token=.*/, `token=${await token.sign(Buffer.from('only-for-this-example-0123456789abcdef'))}`);
}
