/** Polls for conditions that have no event to wait for. */

/** Long enough that only a real failure reaches it, even on a busy machine. */
const PATIENCE_MS = 120_000;
const MOST_PAUSE_MS = 100;

/** Polls until the condition is true. `what` describes it in the timeout error. */
export async function until(question: () => Promise<boolean> | boolean, what = String(question)): Promise<void> {
  const end = performance.now() + PATIENCE_MS;
  for (let pauseMs = 1; !(await question()); pauseMs = Math.min(2 * pauseMs, MOST_PAUSE_MS)) {
    if (performance.now() > end) throw new Error(`timed out waiting for: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}
