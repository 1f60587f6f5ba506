/** Starts Chromium with playwright-core for the console tests. Prefers the headless shell, which is cheaper to run. */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Browser, LaunchOptions } from 'playwright-core';

const NAMES = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'];
export const browserPath = NAMES.map((name) => `/usr/bin/${name}`).find((path) => existsSync(path)) ?? null;

const ARGUMENTS = [
  '--no-sandbox',
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
];

/** Loads Playwright on first use. Source maps are disabled meanwhile, because scanning its files for them is slow. */
function launch(options: LaunchOptions): Promise<Browser> {
  const { sourceMapsEnabled } = process;
  process.setSourceMapsEnabled(false);
  const { chromium } = createRequire(import.meta.url)('playwright-core');
  process.setSourceMapsEnabled(sourceMapsEnabled);
  return chromium.launch({ args: ARGUMENTS, ...options });
}

export function startBrowser(...more: string[]): Promise<Browser> {
  return launch({ executablePath: browserPath ?? '', args: [...ARGUMENTS, ...more] });
}

const FULL_BROWSER = '/usr/bin/chromium';
export const fullBrowserIsMissing = !existsSync(FULL_BROWSER) && "Debian's chromium package is not installed";

/** Starts the full browser with its back/forward cache, which Playwright disables by default. */
export function startBrowserWithPageCache(): Promise<Browser> {
  const ignoreDefaultArgs = ['--disable-back-forward-cache'];
  return launch({ executablePath: FULL_BROWSER, ignoreDefaultArgs });
}
