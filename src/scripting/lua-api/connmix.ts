/** Functions of the `connmix` dialect: those in lua/connmix.lua, and `io.write`, which writes to the log. */
import { MAX_LINE_BYTES } from './log.js';
import type { ModuleFactory } from './module.js';

export const connmix: ModuleFactory = ({ stack, log, where }) => ({
  lua: 'connmix',
  functions: {
    'io.write'(L) {
      let text = '';
      for (let at = 1; at <= stack.getTop(L); at++) {
        const part = stack.checkBytes(L, at);
        if (text.length <= MAX_LINE_BYTES) text += part.toString('utf8', 0, MAX_LINE_BYTES + 1);
      }
      const line = text.length > MAX_LINE_BYTES ? `${text.slice(0, MAX_LINE_BYTES)}…` : text.replace(/\n$/, '');
      if (line !== '') log.info(line, { script: where(L) });
      stack.pushBoolean(L, 1);
      return 1;
    },
  },
});
