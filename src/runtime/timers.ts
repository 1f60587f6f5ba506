/**
 * Shared intervals and long timeouts. Periodic checks share one timer, because most of an idle process's CPU time is
 * spent on waking up.
 */
const STEP_MS = 250;

interface Task {
  /** The interval as a number of steps. */
  readonly every: number;
  readonly run: () => void;
}

const tasks = new Set<Task>();
let timer: NodeJS.Timeout | undefined;
let step = 0;

/**
 * Calls `run` every `ms`, rounded to a multiple of 250 ms, and returns a function that cancels it. The timer does not
 * keep the process alive.
 */
export function setSharedInterval(ms: number, run: () => void): () => void {
  const task = { every: Math.max(1, Math.round(ms / STEP_MS)), run };
  tasks.add(task);
  timer ??= setInterval(runDue, STEP_MS).unref();
  return () => {
    tasks.delete(task);
    if (tasks.size > 0) return;
    clearInterval(timer);
    timer = undefined;
  };
}

function runDue(): void {
  step++;
  for (const { every, run } of tasks) if (step % every === 0) run();
}

/** The longest delay that setTimeout supports. A longer one fires immediately. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;

/**
 * Calls `run` after `ms`, which can exceed setTimeout's limit, and returns a function that cancels it. The timer does
 * not keep the process alive.
 */
export function setLongTimeout(ms: number, run: () => void): () => void {
  let left = ms;
  let timer: NodeJS.Timeout;
  const wait = (): void => {
    const step = Math.min(left, MAX_TIMEOUT_MS);
    left -= step;
    timer = setTimeout(left > 0 ? wait : run, step).unref();
  };
  wait();
  return () => clearTimeout(timer);
}

/** A timer that fires later than this indicates that the process was stalled. */
const LATE_MS = 5;

/**
 * Starts a timeout for input from the network, and returns a function that cancels it. Timers run before I/O, so after
 * a stall of this process, the input may be waiting unread. A late timer is therefore extended once by its delay, up to
 * `ms`. The timer does not keep the process alive.
 */
export function setIoTimeout(ms: number, run: () => void): () => void {
  const due = performance.now() + ms;
  let timer = setTimeout(() => {
    const lateMs = performance.now() - due;
    if (lateMs < LATE_MS) run();
    else timer = setTimeout(run, Math.min(lateMs, ms)).unref();
  }, ms).unref();
  return () => clearTimeout(timer);
}
