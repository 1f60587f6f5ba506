/**
 * SIGTERM and SIGINT, from the first moment of the process. The first wish is to leave, one that comes a second or more later is to
 * end at once: a terminal, npm and a service manager may each pass on the same wish, within milliseconds. Imports nothing of ours,
 * because loading takes time and PID 1 of a container has no default action: what it does not listen for is ignored.
 */
import { isatty } from 'node:tty';

export interface ShutdownHandlers {
  /** Asked to leave, politely. Called once. */
  leave(): void;
  /** Asked again, by somebody who has waited. */
  endNow(): void;
}

/** Two signals within this are one wish. */
const AGAIN_MS = 1000;

let wishes: ShutdownHandlers | null = null;
let askedAt: number | null = null;

/** Listens from now on. Until somebody says otherwise the process just ends, with the code that `codeOf` names for the signal. */
export function listenForSignals(codeOf: (signal: 'SIGINT' | 'SIGTERM') => number): void {
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      if (wishes === null) process.exit(codeOf(signal));
      ask(wishes);
    });
  }
}

/** Who fulfils the wishes from now on. */
export function onSignals(by: ShutdownHandlers): void {
  wishes = by;
}

/** SIGHUP asks for the configuration to be read again; but a terminal says it, too, when it is closed, and that is a wish to leave. */
export function onHangup(reload: () => void): void {
  const atTerminal = isatty(0);
  process.on('SIGHUP', () => {
    if (atTerminal && !isatty(0)) requestShutdown();
    else reload();
  });
}

/** The same wish by another way than a signal: whoever forked this process is gone. */
export function requestShutdown(): void {
  if (wishes !== null) ask(wishes);
}

function ask(by: ShutdownHandlers): void {
  const now = performance.now();
  if (askedAt === null) {
    askedAt = now;
    by.leave();
  } else if (now - askedAt >= AGAIN_MS) by.endNow();
}
