/** Starts Debian's Firefox with Puppeteer, because Playwright sends commands that Firefox ESR does not have. */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { LIBRARIES } from './libraries.js';

const FIREFOX = '/usr/bin/firefox-esr';

export const firefoxIsMissing =
  (!existsSync(FIREFOX) && "Debian's firefox-esr package is not installed") ||
  (!existsSync(join(LIBRARIES, 'node_modules/puppeteer-core')) && 'test/external/guides/html/install.sh has not run');

export async function startFirefox() {
  const { launch } = await import(createRequire(join(LIBRARIES, 'package.json')).resolve('puppeteer-core'));
  return launch({ browser: 'firefox', executablePath: FIREFOX, timeout: 120_000 });
}
