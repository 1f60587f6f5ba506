/** Controls Debian's WebKitGTK, which has the engine of Safari, over WebDriver. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import type { Test } from 'tap';
import { status, trySignal } from '../../../cli/running.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { claimPort } from '../../../support/ports.js';
import { until } from '../../../support/until.js';

export const webKitIsMissing =
  !['WebKitWebDriver', 'xvfb-run', 'xauth'].every((name) => existsSync(`/usr/bin/${name}`)) &&
  "Debian's webkit2gtk-driver, xvfb and xauth packages are not installed";

/** Returns a tab with the two methods that the pages of Puppeteer and Playwright also have. */
export async function startWebKit(t: Test) {
  const [port, folder] = [await claimPort(), temporaryDirectory(t)];
  const env = { PATH: process.env.PATH, HOME: folder, TMPDIR: folder, WEBKIT_DISABLE_COMPOSITING_MODE: '1' };
  const args = ['--auto-servernum', 'WebKitWebDriver', `--port=${port}`];
  const driver = spawn('xvfb-run', args, { env, detached: true, stdio: 'ignore' });
  const exited = once(driver, 'exit');
  t.teardown(async () => {
    trySignal(-driver.pid!, 'SIGTERM');
    await exited;
  });
  await until(async () => (await status(`127.0.0.1:${port}`, '/status')) === 200, 'WebKitWebDriver listens');
  async function send(path: string, body: object) {
    const response = await fetch(`http://127.0.0.1:${port}/session${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    const { value } = await response.json();
    if (!response.ok) throw new Error(`WebDriver failed: ${JSON.stringify(value)}`);
    return value;
  }
  const { sessionId } = await send('', { capabilities: {} });
  return {
    goto: (url: string) => send(`/${sessionId}/url`, { url }),
    evaluate: (expression: string) =>
      send(`/${sessionId}/execute/sync`, { script: `return (${expression})`, args: [] }),
  };
}
