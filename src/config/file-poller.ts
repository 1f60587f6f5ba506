/**
 * Whether files have changed: by their times and sizes, looked at now and then, because notifications of the operating system do not
 * come through the symbolic links that Kubernetes swaps, nor from every network file system.
 */
import { statSync } from 'node:fs';

/** Path → what the file is known by. */
export type Stamps = ReadonlyMap<string, string>;

/** Changes when the file does; "" when it is not there, else why it cannot be looked at. Symbolic links are followed anew each time. */
export function stampOf(path: string): string {
  try {
    const { size, mtimeNs, ino } = statSync(path, { bigint: true });
    return `${size}:${mtimeNs}:${ino}`;
  } catch (error) {
    const code = String((error as NodeJS.ErrnoException).code);
    return /^ENO(ENT|TDIR)$/.test(code) ? '' : code;
  }
}

export function isEmpty(path: string): boolean {
  return stampOf(path).startsWith('0:');
}

export class FilePoller {
  /** What the files were at the last look. */
  private lately = '';

  /**
   * The files as they are now, where one is not what it was when it was read and all are what they were at the last look; else null.
   * Most programs write a file in place, and half of a file is often a whole one: a script without some of its callbacks, a
   * configuration without its users.
   */
  since(read: Stamps): Stamps | null {
    const now = new Map([...read.keys()].map((path) => [path, stampOf(path)]));
    const stamps = [...now.values()].join();
    const isStill = stamps === this.lately;
    this.lately = stamps;
    return isStill && stamps !== [...read.values()].join() ? now : null;
  }
}
