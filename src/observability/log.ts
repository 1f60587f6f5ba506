/** Implements the core's Log port with pino. Writes JSON lines or pretty-printed text to standard output. */
import { writeSync } from 'node:fs';
import { pino } from 'pino';
import type { Config } from '../config/schema.js';
import type { Log, Meter } from '../core/ports.js';
import { lazy, lazyPackage } from '../runtime/lazy.js';
import { escapeControlChars } from './escape-control-chars.js';
import { type LineKind, LogDestination, type Write } from './log-destination.js';

export interface NodeLog extends Log {
  /** Applies a new level and format when the `logging` settings are reloaded. */
  change(logging: Logging): void;
}
export type Logging = Pick<Config['logging'], 'level' | 'format' | 'levelFormat'>;

interface LogStream {
  readonly isTerminal: boolean;
  /** The default writes to standard output. */
  readonly write?: Write;
}

const pinoPretty = lazyPackage<typeof import('pino-pretty')>('pino-pretty');

const LINES_LOST = 'log lines could not be written';

/** The start of a Lua traceback or a JavaScript stack trace within a string. */
const STACK_TRACE = /\n(?=stack traceback:\n| {4}at )/;

/**
 * Formats a JSON log line for a terminal. Any field may hold text from a client, so pino-pretty, which prints some fields unescaped,
 * receives only escaped text. Stack traces follow on indented lines, which cannot be mistaken for log records.
 */
export function prettyFormatter(colorize = process.stdout.isTTY === true): (line: string) => string {
  const prettify = pinoPretty().prettyFactory({
    translateTime: 'SYS:HH:MM:ss.l',
    colorize,
  });
  return (line) => {
    const record: Record<string, unknown> = JSON.parse(line);
    let traces = '';
    for (const [key, value] of Object.entries(record)) {
      if (typeof value !== 'string') continue;
      const start = value.search(STACK_TRACE);
      if (start === -1) continue;
      record[key] = value.slice(0, start);
      for (const frame of value.slice(start + 1).split('\n'))
        traces += `    ${escapeControlChars(frame.replace(/^\s+/, '  '))}\n`;
    }
    const { level, time, msg = '', ...fields } = record;
    const text = Object.keys(fields).length === 0 ? String(msg) : `${msg} ${JSON.stringify(fields)}`;
    return (
      prettify({
        level: typeof level === 'number' ? level : 0,
        time: escapeControlChars(String(time)),
        msg: escapeControlChars(text),
      }) + traces
    );
  };
}

/**
 * Creates the process log. `fields` are added to every line. Lines that cannot be written are dropped and counted, and
 * a warning reports them when writing succeeds again (log-destination.ts). Audit lines are written at every level.
 */
export function createLog(
  logging: Logging,
  fields: Readonly<Record<string, unknown>>,
  meter?: Pick<Meter, 'count'>,
  { isTerminal, write }: LogStream = { isTerminal: process.stdout.isTTY === true },
): NodeLog {
  let lostAuditLines = 0;
  const output: LogDestination = new LogDestination(
    {
      dropped(lines, _why, auditLines) {
        meter?.count('log_lines_dropped_total', lines);
        if (auditLines > 0) meter?.count('drops_total', auditLines, 'audit_lines');
        lostAuditLines += auditLines;
      },
      recovered(lines, why) {
        const auditLines = lostAuditLines;
        lostAuditLines = 0;
        // A gap in the audit lines is reported at every level, like the lines themselves.
        if (auditLines > 0) auditLogger.warn({ lines, auditLines, why }, LINES_LOST);
        else logger.warn({ lines, why }, LINES_LOST);
      },
    },
    write,
  );
  const formatPretty = lazy(() => prettyFormatter(isTerminal));
  const createLogger = ({ level, format, levelFormat }: Logging, kind: LineKind) => {
    const isPretty = format === 'pretty' || (format === 'auto' && isTerminal);
    const target = { write: (line: string) => output.write(isPretty ? formatPretty()(line) : line, kind) };
    // The pretty format is derived from the number.
    const formatters = levelFormat === 'name' && !isPretty ? { level: (name: string) => ({ level: name }) } : {};
    return pino(
      { level: kind === 'audit' ? 'info' : level, formatters, base: fields, timestamp: pino.stdTimeFunctions.isoTime },
      target,
    );
  };
  let logger = createLogger(logging, 'other');
  let auditLogger = createLogger(logging, 'audit');
  return {
    debug: (message, fields) => logger.debug(fields ?? {}, message),
    info: (message, fields) => (fields?.audit === true ? auditLogger : logger).info(fields ?? {}, message),
    warn: (message, fields) => logger.warn(fields ?? {}, message),
    error: (message, fields) => logger.error(fields ?? {}, message),
    change(changed) {
      logger = createLogger(changed, 'other');
      auditLogger = createLogger(changed, 'audit');
    },
  };
}

/** Creates the log of a command that has no configuration file and reports on standard error. */
export function createStderrLog(): NodeLog {
  const stream: LogStream = { isTerminal: process.stderr.isTTY === true, write: (bytes) => writeSync(2, bytes) };
  return createLog({ level: 'info', format: 'auto', levelFormat: 'name' }, {}, undefined, stream);
}
