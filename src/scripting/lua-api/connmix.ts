/** Functions of the `connmix` dialect: those in lua/connmix.lua, and `io.write`, which writes to the log. */
import { LONGEST_LINE } from './log.js';
import type { MakeModule } from './module.js';

export const connmix: MakeModule = ({ stack, log, where }) => ({
  lua: 'connmix',
  functions: {
    'io.write'(L) {
      let text = '';
      for (let at = 1; at <= stack.getTop(L); at++) {
        const part = stack.checkBytes(L, at);
        if (text.length <= LONGEST_LINE) text += part.toString('utf8', 0, LONGEST_LINE + 1);
      }
      const line = text.length > LONGEST_LINE ? `${text.slice(0, LONGEST_LINE)}…` : text.replace(/\n$/, '');
      if (line !== '') log.info(line, { script: where(L) });
      stack.pushBoolean(L, 1);
      return 1;
    },
  },
});
