/**
 * Timers for what comes again, and for what comes in months. What a node looks at now and then shares one: an idle process pays for each
 * time that it wakes, hardly for what it does then.
 */
const STEP_MS = 250;

interface Task {
  /** Steps from one run to the next. */
  readonly every: number;
  readonly run: () => void;
}

const tasks = new Set<Task>();
let timer: NodeJS.Timeout | undefined;
let step = 0;

/** Calls `run` every `ms`, rounded to quarters of a second, until the returned function is called. It keeps no process alive. */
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

/** What setTimeout takes; beyond it, it fires at once. */
const LONGEST_MS = 2 ** 31 - 1;

/** Calls `run` after so long, however long that is, unless the returned function is called before. It keeps no process alive. */
export function setLongTimeout(ms: number, run: () => void): () => void {
  let left = ms;
  let timer: NodeJS.Timeout;
  const wait = (): void => {
    const step = Math.min(left, LONGEST_MS);
    left -= step;
    timer = setTimeout(left > 0 ? wait : run, step).unref();
  };
  wait();
  return () => clearTimeout(timer);
}
