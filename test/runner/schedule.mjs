/** Decides which test files share a process, and in which order the processes start. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { suiteOf } from '../suites.mjs';

const DURATIONS_FILE = 'test/durations.json';
/** The seconds that each file took in an earlier run. */
const DURATIONS = JSON.parse(readFileSync(DURATIONS_FILE, 'utf8'));
/** Returns the estimate for a file that is not recorded. A new file of another suite starts early, because it may be long. */
const defaultSecondsOf = (file) => (suiteOf(file) === 'main' ? 0.5 : 30);

/** A file whose text matches changes or measures the state of its process, so it cannot share one. */
const USES_PROCESS_STATE =
  /\bprocess\.(on|once|chdir|execArgv|std\w+|memoryUsage|getActiveResourcesInfo|env\.\w+ =)\W|globalThis|setGlobal|\.prototype\.\w+ =|HeaderLimit|maxHeaderBytes|t\.plan\(0/;

/** These tests add a network interface, which makes Chromium abort its requests, so they run after all others. */
const CHANGES_NETWORK = /(kubernetes|seed-resolution|silent-names)\.test\.ts$/;

/** A short file of the slow suite would spend much of its time loading and optimizing lumesh. */
const MAX_SHARED_FILE_SECONDS = 15;
/** A longer process of the slow suite could delay the end of the run. */
const MAX_SLOW_GROUP_SECONDS = 100;
/** The helpers of these folders replace the global timers, which the nodes of an earlier file may still use. */
const REPLACES_TIMERS = /^test\/slow\/(devices|flow-control\/controllers|listeners)\//;

const isShortSlowFile = (file) =>
  suiteOf(file) === 'slow' && !REPLACES_TIMERS.test(file) && DURATIONS[file] <= MAX_SHARED_FILE_SECONDS;
/** The remaining files are long or mostly wait, so they run in parallel. */
const canShare = (file) =>
  (suiteOf(file) === 'main' || isShortSlowFile(file)) && !USES_PROCESS_STATE.test(readFileSync(file, 'utf8'));
const secondsOf = (files) => files.reduce((sum, file) => sum + (DURATIONS[file] ?? defaultSecondsOf(file)), 0);

/** Returns the files of each process. Neighboring files share one, because they load the same modules. */
function groupFiles(files, { jobs, isolate }) {
  const groups = [];
  // Each process loads and optimizes lumesh again, so there is only about one for each job.
  const secondsPerJob = secondsOf(files) / jobs;
  let shared;
  for (const file of files) {
    const maxSeconds = suiteOf(file) === 'main' ? secondsPerJob : MAX_SLOW_GROUP_SECONDS;
    if (isolate || !canShare(file)) groups.push([file]);
    else if (shared && secondsOf([...shared, file]) <= maxSeconds) shared.push(file);
    else {
      shared = [file];
      groups.push(shared);
    }
  }
  // The longest processes start first, so that no core is idle while a long one finishes.
  return groups.sort((a, b) => secondsOf(b) - secondsOf(a));
}

/** Returns the stages of a run. A stage is a list of groups that may run in parallel, and a group lists the files of one process. */
export function planStages(files, options) {
  const last = files.filter((file) => CHANGES_NETWORK.test(file));
  const others = files.filter((file) => !last.includes(file));
  return [groupFiles(others, options), ...last.map((file) => [[file]])];
}

/** Most files of the main suite take less than a second, so short durations keep one decimal. */
const rounded = (seconds) => (seconds < 2 ? Math.ceil(seconds * 10) / 10 : Math.round(seconds));

export function recordDurations(results) {
  const seconds = { ...DURATIONS };
  for (const result of results) if (result.failures.length === 0) seconds[result.file] = rounded(result.seconds);
  const rows = Object.entries(seconds).filter(([file]) => existsSync(file));
  writeFileSync(DURATIONS_FILE, `${JSON.stringify(Object.fromEntries(rows.sort()), null, 2)}\n`);
}
