/** `print` writes its arguments as one log line. lua/print.lua does the formatting. */
import { line } from './log.js';
import type { MakeModule } from './module.js';

export const print: MakeModule = ({ stack, log, where }) => ({
  lua: 'print',
  internal: {
    write(L) {
      log.info(line(stack, L, 1), { script: where(L) });
      return 0;
    },
  },
});
