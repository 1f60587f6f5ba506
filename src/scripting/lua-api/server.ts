/** `mix.server`: the listener's configuration. */
import { isLoopback } from '../../config/cross-validation.js';
import { nearest } from '../../config/errors.js';
import type { ServerConfig } from '../../config/schema.js';
import type { Log } from '../../core/ports.js';
import type { ScriptAccess } from '../script-access.js';
import type { MakeModule } from './module.js';

export function server({ options, bind }: Pick<ServerConfig, 'options' | 'bind'>, access: ScriptAccess): MakeModule {
  return ({ stack, log }) => {
    const asked = watchNames(
      options.map(({ name }) => name),
      log,
    );
    return {
      functions: {
        'mix.server.option'(L) {
          const name = stack.checkText(L, 1);
          const value = access.listener.options.get(name)?.value;
          access.loading?.optionsRead.add(name);
          asked(name);
          if (value === undefined) stack.pushNil(L);
          else if (typeof value === 'string') stack.pushText(L, value);
          else if (typeof value === 'boolean') stack.pushBoolean(L, value ? 1 : 0);
          else if (Number.isSafeInteger(value)) stack.pushCount(L, value);
          else stack.pushNumber(L, value);
          return 1;
        },
        'mix.server.is_local'(L) {
          stack.pushBoolean(L, isLoopback(bind) ? 1 : 0);
          return 1;
        },
      },
    };
  };
}

/** Maximum number of missing option names to remember for spelling suggestions. */
const MOST_MISSED = 100;

/**
 * Warns about misspelled options. The configuration accepts any option name, and a typo such as `subcribe` would allow
 * all subscriptions. After the script runs, the options that it did not read are compared with those that it looked up
 * and did not find.
 */
function watchNames(given: readonly string[], log: Log): (asked: string) => void {
  const open = new Set(given);
  const missed = new Set<string>();
  const compare = (): void => {
    for (const name of open) {
      const meant = nearest(name, [...missed]);
      if (meant === null) continue;
      open.delete(name);
      log.warn(`listener option "${name}" is not used by the script; did you mean "${meant}"?`);
    }
  };
  return (asked) => {
    if (open.delete(asked) || given.includes(asked) || missed.has(asked) || missed.size >= MOST_MISSED) return;
    if (open.size > 0) queueMicrotask(compare);
    missed.add(asked);
  };
}
