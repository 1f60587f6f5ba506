/** The subset of Lua's `os` library that scripts can use: time, date, clock and difftime. */
import { LUA_TYPE, ScriptError, type Stack } from '../vm/stack.js';
import {
  fromWallClock,
  ignoresZoneFile,
  isDaylightSaving,
  utcOffset,
  utcSeconds,
  zoneAbbreviation,
} from './local-time.js';
import type { HostFunction, ModuleFactory, ModuleHost } from './module.js';

const DAYS = ['Sunday', 'Monday', 'Tuesday', 'Wednesday', 'Thursday', 'Friday', 'Saturday'];
const MONTHS = [
  ...['January', 'February', 'March', 'April', 'May', 'June'],
  ...['July', 'August', 'September', 'October', 'November', 'December'],
];
const MAX_FORMAT_LENGTH = 1000;

/** A broken-down time, either local or UTC. */
interface DateFields {
  readonly year: number;
  readonly month: number;
  readonly day: number;
  readonly hour: number;
  readonly min: number;
  readonly sec: number;
  readonly wday: number;
  readonly yday: number;
  readonly offsetMinutes: number;
  readonly utc: boolean;
}

let isZoneChecked = false;

/** Warns once per process, at the first use of local time, if that time is not the one that the machine uses. */
function checkZone({ log, where }: ModuleHost, L: number): void {
  if (isZoneChecked) return;
  isZoneChecked = true;
  if (ignoresZoneFile())
    log.warn(
      `${where(L) || 'a script'}: os.date and os.time use UTC, because Node.js cannot identify the time zone in /etc/localtime; set the variable TZ, such as TZ=Europe/Berlin`,
    );
}

export const os: ModuleFactory = (module) => ({ functions: osFunctions(module) });

function osFunctions(module: ModuleHost): Record<string, HostFunction> {
  const { stack, now } = module;
  return {
    'os.time'(L) {
      if (!stack.isNil(L, 1)) checkZone(module, L);
      stack.pushCount(L, stack.isNil(L, 1) ? Math.floor(now() / 1000) : timeOf(stack, L));
      return 1;
    },
    'os.clock'(L) {
      stack.pushNumber(L, process.cpuUsage().user / 1e6);
      return 1;
    },
    'os.difftime'(L) {
      stack.pushNumber(L, stack.checkNumber(L, 1) - (stack.optNumber(L, 2) ?? 0));
      return 1;
    },
    'os.date'(L) {
      const requested = stack.optText(L, 1) ?? '%c';
      const seconds = Math.floor(stack.optNumber(L, 2) ?? now() / 1000);
      const utc = requested.startsWith('!');
      if (!utc) checkZone(module, L);
      const date = dateFieldsOf(seconds, utc);
      const format = utc ? requested.slice(1) : requested;
      if (format.length > MAX_FORMAT_LENGTH) throw new ScriptError("bad argument #1 to 'date' (format too long)");
      if (format.startsWith('*t')) {
        stack.createTable(L, 0, 9);
        setDateFields(stack, L, date, seconds);
      } else stack.pushText(L, formatted(format, date, seconds));
      return 1;
    },
  };
}

function dateFieldsOf(seconds: number, utc: boolean): DateFields {
  const at = new Date(seconds * 1000);
  if (Number.isNaN(at.getTime())) throw new ScriptError("bad argument #2 to 'date' (time out of bounds)");
  const offset = utc ? 0 : utcOffset(seconds);
  const local = new Date((seconds + offset) * 1000);
  const year = local.getUTCFullYear();
  return {
    year,
    month: local.getUTCMonth() + 1,
    day: local.getUTCDate(),
    hour: local.getUTCHours(),
    min: local.getUTCMinutes(),
    sec: local.getUTCSeconds(),
    wday: local.getUTCDay() + 1,
    yday: Math.floor((seconds + offset - utcSeconds(year, 1, 1)) / 86_400) + 1,
    offsetMinutes: Math.trunc(offset / 60),
    utc,
  };
}

/** Writes the date into the table at the top of the stack. */
function setDateFields(
  stack: Stack,
  L: number,
  { offsetMinutes: _, utc, ...fields }: DateFields,
  seconds: number,
): void {
  for (const [name, value] of Object.entries(fields)) {
    stack.pushCount(L, value);
    stack.setField(L, name);
  }
  stack.pushBoolean(L, !utc && isDaylightSaving(seconds) ? 1 : 0);
  stack.setField(L, 'isdst');
}

/** Converts a date table in local time to seconds, and normalizes the table's fields as Lua 5.4 does. */
function timeOf(stack: Stack, L: number): number {
  stack.checkTable(L, 1);
  const field = (name: string, fallback: number | undefined): number => {
    const type = stack.getField(L, 1, name);
    const value = Number(type === LUA_TYPE.number || type === LUA_TYPE.string ? stack.describe(L, -1) : Number.NaN);
    stack.setTop(L, -2);
    if (type === LUA_TYPE.nil) {
      if (fallback === undefined) throw new ScriptError(`field '${name}' missing in date table`);
      return fallback;
    }
    // CONNMIX truncates fractions, whereas Lua 5.4 rejects them.
    if (stack.isConnmix ? Number.isNaN(value) : !Number.isInteger(value))
      throw new ScriptError(`field '${name}' is not an integer`);
    return Math.trunc(value);
  };
  const [year, month, day] = [field('year', undefined), field('month', undefined), field('day', undefined)];
  const [hour, min, sec] = [field('hour', 12), field('min', 0), field('sec', 0)];
  const isDst = stack.getField(L, 1, 'isdst') === LUA_TYPE.nil ? undefined : stack.toBoolean(L, -1) === 1;
  // As in mktime, seconds outside 0 to 59 are added as elapsed time, so the result is correct across a DST transition.
  const clockSec = Math.min(Math.max(sec, 0), 59);
  const seconds = fromWallClock(utcSeconds(year, month, day, hour, min, clockSec), isDst) + sec - clockSec;
  if (Number.isNaN(new Date(seconds * 1000).getTime()))
    throw new ScriptError('time result cannot be represented in this installation');
  stack.setTop(L, 1);
  setDateFields(stack, L, dateFieldsOf(seconds, false), seconds);
  return seconds;
}

const twoDigits = (value: number): string => String(value).padStart(2, '0');

function formatted(format: string, m: DateFields, seconds: number): string {
  // The modifiers E and O have no effect in the C locale.
  return format.replace(/%(?:E(?=[cCxXyY])|O(?=[deHImMSuUVwWy]))?([\s\S]?)/g, (_, code: string) =>
    conversion(code, m, seconds),
  );
}

/** Returns the week number of the year, for weeks that start `after` days after Sunday. */
const weeks = ({ yday, wday }: DateFields, after: number): number =>
  Math.floor((yday + 6 - ((wday + 6 - after) % 7)) / 7);

/** Returns the ISO 8601 year and week number, which are those of the week's Thursday. */
function isoWeek({ year, month, day, wday }: DateFields): readonly [year: number, week: number] {
  const thursday = utcSeconds(year, month, day + 4 - (wday === 1 ? 7 : wday - 1));
  const isoYear = new Date(thursday * 1000).getUTCFullYear();
  return [isoYear, 1 + Math.floor((thursday - utcSeconds(isoYear, 1, 1)) / (7 * 86_400))];
}

/** Formats one C99 strftime conversion in the C locale. */
function conversion(code: string, m: DateFields, seconds: number): string {
  const expand = (format: string) => formatted(format, m, seconds);
  const hour12 = m.hour % 12 === 0 ? 12 : m.hour % 12;
  const day = DAYS[m.wday - 1];
  const month = MONTHS[m.month - 1];
  const zone = Math.abs(m.offsetMinutes);
  const texts: Record<string, () => string> = {
    a: () => day.slice(0, 3),
    A: () => day,
    b: () => month.slice(0, 3),
    B: () => month,
    c: () => expand('%a %b %e %H:%M:%S %Y'),
    C: () => twoDigits(Math.floor(m.year / 100)),
    d: () => twoDigits(m.day),
    D: () => expand('%m/%d/%y'),
    e: () => String(m.day).padStart(2),
    F: () => expand('%Y-%m-%d'),
    g: () => twoDigits(isoWeek(m)[0] % 100),
    G: () => String(isoWeek(m)[0]),
    h: () => month.slice(0, 3),
    H: () => twoDigits(m.hour),
    I: () => twoDigits(hour12),
    j: () => String(m.yday).padStart(3, '0'),
    m: () => twoDigits(m.month),
    M: () => twoDigits(m.min),
    n: () => '\n',
    p: () => (m.hour < 12 ? 'AM' : 'PM'),
    r: () => expand('%I:%M:%S %p'),
    R: () => expand('%H:%M'),
    s: () => String(seconds),
    S: () => twoDigits(m.sec),
    t: () => '\t',
    T: () => expand('%H:%M:%S'),
    u: () => String(m.wday === 1 ? 7 : m.wday - 1),
    U: () => twoDigits(weeks(m, 0)),
    V: () => twoDigits(isoWeek(m)[1]),
    w: () => String(m.wday - 1),
    W: () => twoDigits(weeks(m, 1)),
    x: () => expand('%m/%d/%y'),
    X: () => expand('%H:%M:%S'),
    y: () => twoDigits(m.year % 100),
    Y: () => String(m.year),
    z: () => `${m.offsetMinutes < 0 ? '-' : '+'}${twoDigits(Math.floor(zone / 60))}${twoDigits(zone % 60)}`,
    Z: () => (m.utc ? 'UTC' : (zoneAbbreviation(seconds) ?? expand('%z').replace(/00$/, ''))),
    '%': () => '%',
  };
  const text = texts[code];
  if (text === undefined) throw new ScriptError(`bad argument #1 to 'date' (invalid conversion specifier '%${code}')`);
  return text();
}
