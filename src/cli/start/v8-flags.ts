/** Changes V8's flags while the process runs. */
import { setFlagsFromString } from 'node:v8';

/** Returns the name of a flag without its value. A boolean flag has the same name as its negation. */
const nameOf = (flag: string): string =>
  flag
    .split('=')[0]
    .replaceAll('_', '-')
    .replace(/^--no-?/, '--');

/** Sets a flag, unless Node.js was started with a value for it. */
export function setV8Flag(flag: string): void {
  if (!process.execArgv.map(nameOf).includes(nameOf(flag))) setFlagsFromString(flag);
}
