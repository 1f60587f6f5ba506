/** Selects the log lines that `lumesh demo` shows. The web console has the events of the cluster. */
import { prettyFormatter } from '../../observability/log.js';
import { lazy } from '../../runtime/lazy.js';

/** The numbers of these levels in a JSON log line. */
const WARN = 40;
const ERROR = 50;
const RELOADS = ['scripts_reloaded', 'settings_changed'];

const formatter = lazy(prettyFormatter);

/** Returns the text to print for a line of a node's output, or null. Errors, reloads and the output of scripts are always shown. */
export function demoLogText(line: string, { showsWarnings }: { showsWarnings: boolean }): string | null {
  let record: { level: number; event?: string; script?: string };
  try {
    record = Object(JSON.parse(line));
  } catch {
    // Node.js options can print text, and a killed node can leave half a line.
    return line;
  }
  const { level, event, script } = record;
  const isRelevant = event === undefined ? level === WARN && showsWarnings : RELOADS.includes(event);
  return level >= ERROR || script !== undefined || isRelevant ? formatter()(line).trimEnd() : null;
}
