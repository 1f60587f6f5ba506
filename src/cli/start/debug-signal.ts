/**
 * Keeps SIGUSR1 from opening the debugger of Node.js. Log rotation often sends that signal, and the debugger lets every
 * local user run code in the process.
 */

const options = [...process.execArgv, process.env.NODE_OPTIONS ?? ''].join(' ');
const hasOption = (names: string): boolean => new RegExp(`(^|[\\s"])(${names})($|[\\s"=])`).test(options);
const isDebuggerWanted = hasOption('--inspect([-_](port|brk|wait))?');

/** Ignores SIGUSR1, unless Node.js was started with an option such as `--inspect-port`. */
export function ignoreDebugSignal(): void {
  if (!isDebuggerWanted) process.on('SIGUSR1', () => undefined);
}

/** Closes a debugger that SIGUSR1 opened before `ignoreDebugSignal` ran, such as in a worker that was just starting. */
export async function closeUnwantedDebugger(): Promise<void> {
  // Editors open the debugger from a preloaded module.
  if (isDebuggerWanted || hasOption('-r|--require|--import') || !process.features.inspector) return;
  const { close, url } = await import('node:inspector');
  if (url() === undefined) return;
  // Node.js handles the signal twice: in an interrupt, and when the event loop next polls. The second would open it again.
  for (let i = 0; i < 2; i++) await new Promise((resolve) => setImmediate(resolve));
  close();
}
