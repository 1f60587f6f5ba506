/**
 * Keeps the process alive while a test is running.
 *
 * Most of lumesh's timers are unreferenced, so that they do not delay shutdown. If a test awaits only such a timer, the
 * event loop is empty, Node.js exits, and tap reports the test as unfinished.
 */
import t from 'tap';

const handle = setInterval(() => undefined, 60_000).unref();
let running = 0;

t.on('subtestStart', () => {
  running++;
  handle.ref();
});
t.on('subtestEnd', () => {
  if (--running === 0) handle.unref();
});
