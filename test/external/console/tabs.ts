/** Opens the console in a browser, and reads what it shows. Set SCREENSHOTS to a directory to save the pages. */
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import type { Test } from 'tap';
import { until } from '../../support/until.js';

/** Opens a tab that closes with the test. An uncaught error in the page fails the test. */
export async function openTab(t: Test, browser: Browser, url: string, options: BrowserContextOptions = {}) {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, ...options });
  page.on('pageerror', (error) => t.fail(String(error)));
  t.teardown(async () => {
    if (!t.passing()) t.comment(`${page.url()} showed:`, (await page.locator('body').innerText()).slice(0, 3000));
    await page.close();
  });
  await page.goto(url);
  return page;
}

export const buttonOf = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

export const column = (page: Page, title: string) => page.locator(`td[data-label="${title}"]`).allInnerTexts();

/** Makes the page poll now, as it does when its tab becomes visible. */
export const refresh = (page: Page) => page.evaluate("document.dispatchEvent(new Event('visibilitychange'))");

/** Waits until a column has exactly these values. */
export const shows = (page: Page, title: string, texts: readonly string[]) =>
  until(async () => String(await column(page, title)) === String(texts), `the column ${title} to be ${texts}`);

/** Waits for the outcome of an action, and returns its text. */
export const notice = (page: Page, tone: 'good' | 'warn' | 'bad') => page.locator(`#notice .${tone} p`).innerText();

export const hasFocus = (locator) => locator.evaluate((element) => element === document.activeElement);

export async function screenshot(page: Page, name: string): Promise<void> {
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
}
