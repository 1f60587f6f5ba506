/** `mix.server`: the listener's configuration. */

import { hasTokenKey } from '../../access/listener-options.js';
import { nearest } from '../../config/errors.js';
import type { ServerConfig } from '../../config/schema.js';
import { isLoopback } from '../../config/validation/cross-validation.js';
import type { Log } from '../../core/ports.js';
import type { ScriptAccess } from '../connections/script-access.js';
import type { ModuleFactory } from './module.js';

export function server({ options, bind }: Pick<ServerConfig, 'options' | 'bind'>, access: ScriptAccess): ModuleFactory {
  return ({ stack, log }) => {
    const lookup = watchNames(
      options.map(({ name }) => name),
      log,
    );
    return {
      functions: {
        'mix.server.option'(L) {
          const name = stack.checkText(L, 1);
          const value = access.listener.options.get(name)?.value;
          access.loading?.optionsRead.add(name);
          lookup(name);
          if (value === undefined) stack.pushNil(L);
          else if (typeof value === 'string') stack.pushText(L, value);
          else if (typeof value === 'boolean') stack.pushBoolean(L, value ? 1 : 0);
          else if (Number.isSafeInteger(value)) stack.pushCount(L, value);
          else stack.pushNumber(L, value);
          return 1;
        },
        'mix.server.is_local'(L) {
          // Return false if there is a token key or a subscribe rule, because they suggest that remote users reach the
          // listener through a proxy.
          const { options } = access.listener;
          stack.pushBoolean(L, Number(isLoopback(bind) && !hasTokenKey(options) && !options.has('subscribe')));
          return 1;
        },
      },
    };
  };
}

/** Maximum number of missing option names to remember for spelling suggestions. */
const MAX_MISSING_NAMES = 100;

/**
 * Warns about misspelled options. The configuration accepts any option name, and a typo such as `subcribe` would allow
 * all subscriptions. After the script runs, the configured options that it never read are compared with the names that
 * it looked up without finding.
 */
function watchNames(configured: readonly string[], log: Log): (lookup: string) => void {
  const unread = new Set(configured);
  const missing = new Set<string>();
  const compare = (): void => {
    for (const name of unread) {
      const suggestion = nearest(name, [...missing]);
      if (suggestion === null) continue;
      unread.delete(name);
      log.warn(`listener option "${name}" is not used by the script; did you mean "${suggestion}"?`);
    }
  };
  return (lookup) => {
    if (
      unread.delete(lookup) ||
      configured.includes(lookup) ||
      missing.has(lookup) ||
      missing.size >= MAX_MISSING_NAMES
    )
      return;
    if (unread.size > 0) queueMicrotask(compare);
    missing.add(lookup);
  };
}
