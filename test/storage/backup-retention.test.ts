/** Runs backup jobs on a calendar, and checks which backups `--keep` leaves. */
import t from 'tap';
import { surplusOf } from '../../src/storage/offline/cluster-backup/retention.js';

const DAY = 24;
const timeAt = (hour: number): string => new Date(Date.UTC(2027, 0, 1) + hour * 3_600_000).toISOString();
const series = (start: number, count: number, step: number) =>
  Array.from({ length: count }, (_, i) => start + i * step);

class Directory {
  /** The times of the backups, in hours. */
  hours: number[] = [];
  recordedTime: string | null = null;

  constructor(public keep: number) {}

  backUp(hours: readonly number[], { records = true } = {}): void {
    for (const hour of hours) {
      const earlier = this.hours.map((one) => ({ path: String(one), manifest: { time: timeAt(one) } }));
      const { keep, recordedTime } = this;
      const deleted = surplusOf(earlier, { time: timeAt(hour), keep, recordedTime }).map(({ path }) => Number(path));
      this.hours = [...this.hours.filter((one) => !deleted.includes(one)), hour];
      if (records) this.recordedTime = timeAt(hour);
    }
  }
}

t.test('Backup retention: a regular job keeps its newest backups', async (t) => {
  for (const step of [0.25, 1, 8, 12, DAY, 7 * DAY, 31 * DAY, 90 * DAY])
    for (const records of [true, false]) {
      const directory = new Directory(7);
      directory.backUp(series(0, 20, step), { records });
      t.strictSame(directory.hours, series(13 * step, 7, step), `every ${step} hours`);
    }
});

t.test('Backup retention: retries replace each other, whether the job fails before or after the record', async (t) => {
  for (const period of [DAY, 7 * DAY])
    for (const pause of [0.125, 6.125])
      for (const records of [true, false]) {
        const directory = new Directory(7);
        directory.backUp(series(0, 7, period));
        const attempts = series(7 * period, 10, pause);
        directory.backUp(attempts, { records });
        t.strictSame(directory.hours, [...series(period, 6, period), attempts[9]]);
      }
});

t.test('Backup retention: a job that fails on every night keeps one backup of each night', async (t) => {
  const directory = new Directory(7);
  for (const night of series(0, 9, DAY)) directory.backUp(series(night, 10, 0.125), { records: false });
  t.strictSame(directory.hours, series(2 * DAY + 1.125, 7, DAY));
});

t.test('Backup retention: retries after a long outage keep the nights before it', async (t) => {
  const directory = new Directory(3);
  directory.backUp(series(0, 3, DAY));
  directory.backUp(series(100 * DAY, 10, 1), { records: false });
  t.strictSame(directory.hours, [DAY, 2 * DAY, 100 * DAY + 9]);
});

t.test('Backup retention: an hourly job deletes the last backup before an outage after 32 days', async (t) => {
  const directory = new Directory(3);
  directory.backUp([0, ...series(DAY, 30 * DAY, 1)]);
  t.equal(directory.hours[0], 0);
  directory.backUp(series(31 * DAY, 2 * DAY, 1));
  t.strictSame(directory.hours, series(33 * DAY - 3, 3, 1));
});

t.test('Backup retention: a lower limit deletes the repeated backups, and then the oldest', async (t) => {
  const directory = new Directory(Number.POSITIVE_INFINITY);
  directory.backUp([0, DAY, DAY + 1, 2 * DAY, 2 * DAY + 1]);
  t.equal(directory.hours.length, 5);
  directory.keep = 3;
  directory.backUp([3 * DAY]);
  t.strictSame(directory.hours, [DAY + 1, 2 * DAY + 1, 3 * DAY]);
});
