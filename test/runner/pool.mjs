/** Runs tasks in parallel, and adds more while the CPUs are idle. */
import { cpus, getPriority } from 'node:os';

const SAMPLE_MS = 500;
/** A further task starts if at least this share of the CPU time was unused during the last sample. */
const MIN_IDLE_SHARE = 0.3;

function cpuTimes() {
  const cores = cpus();
  const sum = (select) => cores.reduce((total, { times }) => total + select(times), 0);
  // Processes with a lower priority give way to the tests, so their time is available too, unless the tests are among them.
  const idle = sum((times) => times.idle + (getPriority() > 0 ? 0 : times.nice));
  return { idle, total: sum((times) => times.idle + times.nice + times.user + times.sys + times.irq) };
}

/** Calls `onIdle` after each sample in which the machine had CPU time to spare. Returns a function that stops the sampling. */
function watchCpus(onIdle) {
  let last = cpuTimes();
  const timer = setInterval(() => {
    const now = cpuTimes();
    const idleShare = (now.idle - last.idle) / (now.total - last.total);
    last = now;
    if (idleShare >= MIN_IDLE_SHARE) onIdle();
  }, SAMPLE_MS);
  return () => clearInterval(timer);
}

/**
 * Calls `run` for each task in order, with `jobs` of them running at a time. Many tests mostly wait for a timeout or a download,
 * so up to `maxJobs` run if the CPUs would otherwise be idle.
 */
export function runAll(tasks, run, { jobs, maxJobs, watchIdle = watchCpus }) {
  const waiting = [...tasks];
  let running = 0;
  let stopWatching;
  return new Promise((resolve, reject) => {
    const startUpTo = (limit) => {
      while (running < limit && waiting.length > 0) {
        running++;
        run(waiting.shift()).then(() => {
          running--;
          startUpTo(jobs);
        }, reject);
      }
      if (running === 0) resolve();
    };
    stopWatching = watchIdle(() => startUpTo(Math.min(running + 1, maxJobs)));
    startUpTo(jobs);
  }).finally(() => stopWatching());
}
