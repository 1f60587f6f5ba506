/** `mix.server`: what the configuration says of this server. */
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

/** Names that somebody who mistypes one may have meant; the first of a script are the ones. */
const MOST_MISSED = 100;

/**
 * Any name may be an option's, so the configuration cannot know a mistyped one; and `subcribe` in the place of `subscribe` lets everybody
 * subscribe to everything. Once a script has run for a moment, those it did not ask for are compared with those that it did not find.
 */
function watchNames(given: readonly string[], log: Log): (asked: string) => void {
  const open = new Set(given);
  const missed = new Set<string>();
  const compare = (): void => {
    for (const name of open) {
      const meant = nearest(name, [...missed]);
      if (meant === null) continue;
      open.delete(name);
      log.warn(`the script does not ask for the option "${name}" of its server, but for "${meant}", which is not set`);
    }
  };
  return (asked) => {
    if (open.delete(asked) || given.includes(asked) || missed.has(asked) || missed.size >= MOST_MISSED) return;
    if (open.size > 0) queueMicrotask(compare);
    missed.add(asked);
  };
}
