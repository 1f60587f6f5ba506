/**
 * Updates durations.json, by which run.mjs schedules the tests, from the TAP output on standard input:
 *
 *   .ci/run | node test/record-durations.mjs
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';

const FILE = 'test/durations.json';

const seconds = JSON.parse(readFileSync(FILE, 'utf8'));
for (const [, file, ms] of (await text(process.stdin)).matchAll(/^ *ok \d+ - (test\/\S+\.ts) # time=(\d+)/gm))
  seconds[file] = Math.round(ms / 1000);
// Shorter tests do not affect the schedule.
const rows = Object.entries(seconds).filter(([file, duration]) => duration >= 2 && existsSync(file));
writeFileSync(FILE, `${JSON.stringify(Object.fromEntries(rows.sort()), null, 2)}\n`);
