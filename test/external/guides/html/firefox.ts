/** Starts Debian's Firefox with Puppeteer, because Playwright sends commands that Firefox ESR does not have. */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { LIBRARIES } from './libraries.js';

const FIREFOX = '/usr/bin/firefox-esr';

export const firefoxIsMissing =
  (!existsSync(FIREFOX) && "Debian's firefox-esr package is not installed") ||
  (!existsSync(join(LIBRARIES, 'node_modules/puppeteer-core')) && 'test/external/guides/html/install.sh has not run');

/** Without these preferences, Firefox starts spare processes and renders its windows 60 times per second in software. */
const extraPrefsFirefox = {
  'dom.ipc.processPrelaunch.enabled': false,
  'dom.ipc.processCount': 1,
  'dom.ipc.processCount.webIsolated': 1,
  'layout.frame_rate': 5,
  'ui.prefersReducedMotion': 1,
};

export async function startFirefox() {
  const { launch } = await import(createRequire(join(LIBRARIES, 'package.json')).resolve('puppeteer-core'));
  return launch({ browser: 'firefox', executablePath: FIREFOX, extraPrefsFirefox, timeout: 120_000 });
}
