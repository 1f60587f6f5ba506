/** Sets environment variables for native libraries. `process.env` is only a copy in Jest and in worker threads. */
import { runInThisContext } from 'node:vm';
import { withTimeout } from './with-timeout.js';

const MAIN_THREAD_TIMEOUT_MS = 5000;

/** Returns the `process.env` of this thread, even inside a test runner's sandbox. */
export const threadEnvironment = (): NodeJS.ProcessEnv => runInThisContext('process.env');

/**
 * Raises a numeric variable of the whole process from a worker thread. Resolves to its previous value, which is 0 if it
 * was not set, or to null if the main thread cannot be reached. An in-process inspector session opens no port, and is
 * the only way to reach the main thread without the application's help.
 */
export async function raiseProcessVariable(name: string, value: number): Promise<number | null> {
  // The permission model denies the inspector.
  if (!process.features.inspector || 'permission' in process) return null;
  const { Session } = await import('node:inspector');
  const variable = `process.env[${JSON.stringify(name)}]`;
  const expression = `{ const before = Number(${variable}) || 0; ${variable} = Math.max(before, ${value}); before }`;
  const session = new Session();
  try {
    session.connectToMainThread();
  } catch {
    // Node.js refuses the session if the main thread has not enabled the inspector for this worker.
    return null;
  }
  let before: number | null = null;
  await withTimeout(MAIN_THREAD_TIMEOUT_MS, (done) =>
    session.post('Runtime.evaluate', { expression }, (error, reply) => {
      if (error === null) before = reply.result.value ?? null;
      done();
    }),
  );
  session.disconnect();
  return before;
}
