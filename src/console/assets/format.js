/** Formats numbers, sizes and times for display. */

const grouped = new Intl.NumberFormat('en');
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 });
const CLOCK = { hour: '2-digit', minute: '2-digit', second: '2-digit' };
const clock = new Intl.DateTimeFormat('en-GB', CLOCK);
const preciseClock = new Intl.DateTimeFormat('en-GB', { ...CLOCK, fractionalSecondDigits: 3 });
const calendar = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' });

/** Formats a count, or a dash if it is unknown. */
export const count = (value) =>
  value === null || value === undefined
    ? '–'
    : value < 100_000
      ? grouped.format(Math.round(value))
      : short.format(value);

/** Formats a rate per second. Rates below 10 keep one decimal place. */
export function rate(value) {
  if (value === null || value === undefined) return '–';
  return value > 0 && value < 9.95 ? value.toFixed(1) : count(value);
}

export function bytes(value) {
  if (value < 1024) return `${value} B`;
  if (value < 1024 ** 2) return `${(value / 1024).toFixed(1)} KB`;
  if (value < 1024 ** 3) return `${(value / 1024 ** 2).toFixed(value < 100 * 1024 ** 2 ? 1 : 0)} MB`;
  return `${(value / 1024 ** 3).toFixed(1)} GB`;
}

export function duration(ms) {
  if (ms === null || ms === undefined) return '–';
  if (ms < 10) return `${ms.toFixed(1)} ms`;
  return ms < 1000 ? `${Math.round(ms)} ms` : age(ms / 1000);
}

/** Formats a duration, such as "12 s", "5 min", "3 h 20 min" or "4 days". */
export function age(seconds) {
  if (seconds < 60) return `${Math.floor(seconds)} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h${minutes % 60 > 0 ? ` ${minutes % 60} min` : ''}` : `${Math.floor(hours / 24)} days`;
}

export const time = (date) => clock.format(new Date(date));
export const preciseTime = (date) => preciseClock.format(new Date(date));
export const day = (date) => calendar.format(new Date(date));

export const plural = (number, one, many = `${one}s`) => `${count(number)} ${number === 1 ? one : many}`;
