/** Takes a cluster through a year on a shifted clock, and compares its last month with its third. See bench/README.md. */
import { ok } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { YearCluster } from './cluster.mjs';
import { measureCosts } from './costs.mjs';
import { counts, Inboxes, Jobs, Room, SETTINGS } from './workload.mjs';

const MONTH_DAYS = 30;
const BASE_MONTH = 3;
const AIM = 1.2;
/** The nodes apply retention once per second. */
const STEP_MS = 1100;
/** The default and the maximum of each option. A longer step would let jobs expire. */
const OPTIONS = { months: [12, 120], users: [20, 200], 'step-days': [1, 6], 'idle-seconds': [10, 600] };

function readOptions() {
  const { values } = parseArgs({
    options: Object.fromEntries(Object.keys(OPTIONS).map((name) => [name, { type: 'string' }])),
  });
  return Object.entries(OPTIONS).map(([name, [preset, max]]) => {
    const value = Number(values[name] ?? preset);
    if (Number.isInteger(value) && value >= 1 && value <= max) return value;
    console.error(`--${name} must be an integer from 1 to ${max}`);
    return process.exit(2);
  });
}

const [months, users, stepDays, idleSeconds] = readOptions();
const renewalMonth = Math.ceil(months / 2);
const cluster = new YearCluster();
await cluster.start(SETTINGS, (renewalMonth + 1) * MONTH_DAYS);
const [inboxes, jobs] = [new Inboxes(cluster, users), new Jobs(cluster, users)];
const rooms = [new Room(cluster, 'room:archive'), new Room(cluster, 'room:chat')];
const [archive, chat] = rooms;
const inAllRooms = (act) => Promise.all(rooms.map(act));
await inAllRooms((room) => room.join());

const results = [];
function printRow(label, cellOf) {
  const cells = Object.keys(results[0]).map((name) => cellOf(name).padStart(name.length));
  console.log([label.padEnd(5), ...cells].join('  '));
}

// A file with a size limit shrinks from time to time, so only its peak shows whether it keeps growing.
let peakFileBytes = 0;
for (let month = 1; month <= months; month++) {
  await cluster.rollingRestart(() => inAllRooms((room) => room.post()));
  while (cluster.day < month * MONTH_DAYS) {
    await cluster.advance(stepDays);
    await Promise.all([inboxes.step(), jobs.step(), chat.post().then(() => chat.edit(-1)), sleep(STEP_MS)]);
    peakFileBytes = Math.max(peakFileBytes, cluster.otherFileBytes());
  }
  results.push({ ...(await measureCosts(cluster, archive, idleSeconds)), 'other files KB': peakFileBytes / 1e3 });
  if (month === 1) printRow('month', String);
  printRow(String(month), (name) => results.at(-1)[name].toFixed(1));
  await archive.edit(0);
  await archive.checkHistory();
  if (month % 3 === 0 || month === months) await inAllRooms((room) => room.checkRecovery());
  if (month === renewalMonth) await cluster.renewCertificate((months + 2) * MONTH_DAYS);
  ok(!(await cluster.metric('internal_errors_total')).some(Boolean), 'a node had an internal error; set BENCH_LOG=1');
}

const ratioOf = (name) => results.at(-1)[name] / results[BASE_MONTH - 1][name];
const hasRatios = months > BASE_MONTH;
const grown = hasRatios ? Object.keys(results[0]).filter((name) => ratioOf(name) > AIM) : [];
if (hasRatios) printRow('ratio', (name) => ratioOf(name).toFixed(2));
console.log(`Node.js ${process.versions.node}: ${counts.messages} messages and ${counts.logins} logins.`);
console.log(`Only expired messages were missed, at ${counts.gaps} logins, each with a gap.`);
if (grown.length > 0) console.error(`Above ${AIM} times month ${BASE_MONTH}: ${grown.join(', ')}`);
process.exit(grown.length > 0 ? 1 : 0);
