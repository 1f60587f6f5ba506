/** Warns about listed origins that only a native app can send, because they are more often a mistyped origin of a web page. */
import { isPageOrigin } from '../../net/origins.js';
import type { Config } from '../schema.js';

export function originWarnings({ api, servers }: Config): string[] {
  const check = (section: string, origins: readonly string[]): string[] =>
    origins
      .filter((entry) => !isPageOrigin(entry))
      .map(
        (entry) =>
          `${section}.origins lists "${entry}", which no browser sends, so it admits only native apps; the origin of a web page looks like https://app.example.com`,
      );
  return [...check('api', api.origins), ...servers.flatMap(({ origins }, i) => check(`servers.${i}`, origins))];
}
