/** Starts Chromium with playwright-core for the console tests. Prefers the headless shell, which is cheaper to run. */
import { existsSync } from 'node:fs';
import { type Browser, chromium } from 'playwright-core';

const NAMES = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'];
export const browserPath = NAMES.map((name) => `/usr/bin/${name}`).find((path) => existsSync(path)) ?? null;

const ARGUMENTS = [
  '--no-sandbox',
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
];

export function startBrowser(): Promise<Browser> {
  return chromium.launch({ executablePath: browserPath ?? '', args: ARGUMENTS });
}

const FULL_BROWSER = '/usr/bin/chromium';
export const fullBrowserIsMissing = !existsSync(FULL_BROWSER) && "Debian's chromium package is not installed";

/** Starts the full browser with its back/forward cache, which Playwright disables by default. */
export function startBrowserWithPageCache(): Promise<Browser> {
  const ignoreDefaultArgs = ['--disable-back-forward-cache'];
  return chromium.launch({ executablePath: FULL_BROWSER, args: ARGUMENTS, ignoreDefaultArgs });
}
