/** Runs shell commands in a copy of the working tree, so that a test can edit files as a user would. */
import { execFile, execFileSync } from 'node:child_process';
import { chmodSync, cpSync, existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Test } from 'tap';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export class Project {
  readonly folder = mkdtempSync(join(tmpdir(), 'lumesh-containers-'));
  readonly env: NodeJS.ProcessEnv = { ...process.env };

  constructor(t: Test) {
    const options = { cwd: ROOT, encoding: 'utf8' } as const;
    const files = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], options);
    for (const file of files.split('\0'))
      if (file !== '' && existsSync(join(ROOT, file))) cpSync(join(ROOT, file), this.path(file));
    // The image's user must be able to read mounted folders.
    chmodSync(this.folder, 0o755);
    t.teardown(() => rmSync(this.folder, { recursive: true }));
  }

  path(file: string): string {
    return join(this.folder, file);
  }

  read(file: string): string {
    return readFileSync(this.path(file), 'utf8');
  }

  /** Saves the change as a new file under the old name, as many editors do. */
  edit(file: string, change: (text: string) => string): void {
    const text = change(this.read(file));
    if (text === this.read(file)) throw new Error(`the edit does not change ${file}`);
    writeFileSync(this.path(`${file}.new`), text);
    renameSync(this.path(`${file}.new`), this.path(file));
  }

  /** Resolves with the standard output. Rejects with all output if a command fails. */
  async sh(script: string): Promise<string> {
    const options = { cwd: this.folder, env: this.env, maxBuffer: 2 ** 28 };
    const running = promisify(execFile)('bash', ['-eo', 'pipefail', '-c', script], options);
    running.child.stdin?.end();
    const { stdout } = await running.catch((error) => {
      throw new Error(
        `${script}\nexited with ${error.code}:\n${error.stdout.slice(-6000)}${error.stderr.slice(-6000)}`,
      );
    });
    return stdout.trim();
  }

  /** Returns the shell blocks of a section in a documentation page. */
  documented(page: string, heading: string): string[] {
    const section = this.read(page)
      .split(/^##+ /m)
      .find((text) => text.startsWith(`${heading}\n`));
    if (section === undefined) throw new Error(`${page} has no section "${heading}"`);
    return [...section.matchAll(/^ *```sh\n(.*?)^ *```/gms)].map(([, script]) => script);
  }
}
