/**
 * The loaded version of the scripts, and its replacement when a file changes. A newer version is compiled and run in an environment
 * of its own beside the running one; only when that went well it takes over. Callbacks that wait finish in the old one.
 */
import { sep } from 'node:path';
import { FilePoller, type Stamps } from '../config/file-poller.js';
import type { Log } from '../core/ports.js';
import { neverCalled } from './callback-names.js';
import type { Timers } from './lua-api/timer.js';
import type { ScriptAccess } from './script-access.js';
import { ScriptFiles } from './script-files.js';
import type { ScriptInfo, ScriptOptions } from './script-options.js';
import { loadVersion, type ScriptVersion, type VersionParts } from './script-version.js';

/** Looks at the files within reloadSeconds: one sees a change, the next one that it is complete. */
const LOOKS = 2;

export class Reloader {
  reloads = 0;
  /** The files of the version that was tried last, which is being loaded, runs or was refused. */
  files: ScriptFiles;
  private version: ScriptVersion | null = null;
  private generation = 0;
  /** Versions that were tried, and so the number of the newest. */
  private tried = 0;
  private watch: NodeJS.Timeout | undefined;
  private loadedAt = 0;
  private readonly changes = new FilePoller();
  /** Why the newest files do not load. */
  private refused: string | null = null;
  /** The files of the version that runs. */
  private runningFiles: ScriptFiles;

  constructor(
    private readonly options: Pick<ScriptOptions, 'protocol' | 'entry' | 'reloadSeconds'>,
    private readonly log: Log,
    private readonly parts: VersionParts,
    private readonly timers: Timers,
    private readonly access: ScriptAccess,
  ) {
    this.files = new ScriptFiles(options.entry);
    this.runningFiles = this.files;
    parts.scheduler.show = (generation) => parts.environments.show(generation);
  }

  /** The version that callbacks run in. */
  get running(): ScriptVersion {
    return this.version as ScriptVersion;
  }

  about(): Omit<ScriptInfo, 'latest'> {
    const seconds = Math.floor((performance.now() - this.loadedAt) / 1000);
    const entry = this.options.entry.split(sep).slice(-2).join('/');
    return { entry, version: this.runningFiles.digest(), seconds, refused: this.refused };
  }

  /** Loads the first version and begins to watch; why it does not load, else null. */
  start(): string | null {
    const problem = this.load();
    if (problem === null && this.options.reloadSeconds > 0) {
      this.watch = setInterval(() => this.look(), (this.options.reloadSeconds * 1000) / LOOKS).unref();
    }
    return problem;
  }

  /** Swaps when a file has changed. A version that does not load is told once, and tried again after the next change. */
  private look(): void {
    if (this.parts.scheduler.running !== null) return;
    const now = this.changes.since(this.files.seen);
    if (now !== null) this.reload(now);
  }

  /** Loads a new version. The running version stays if the new one fails. */
  reload(known: Stamps = this.files.seen): void {
    const problem = this.load(known);
    this.refused = problem;
    const { entry } = this.options;
    if (problem !== null) {
      this.log.error('scripts were changed but do not load; the running version stays', {
        event: 'scripts_refused',
        entry,
        problem,
      });
      return;
    }
    this.reloads++;
    this.log.info('scripts were swapped for the changed ones', {
      event: 'scripts_reloaded',
      entry,
      version: this.generation,
    });
  }

  close(): void {
    clearInterval(this.watch);
  }

  /** `known`: files of the version before, as they are now. */
  private load(known: Stamps = new Map()): string | null {
    const { scheduler } = this.parts;
    const generation = ++this.tried;
    const files = new ScriptFiles(this.options.entry);
    this.files = files;
    const loaded = this.attempt(generation, files);
    if (typeof loaded === 'string') {
      this.timers.cancelOf(generation);
      // What made it fail may be in a file that only the old version knew, or only the new one.
      for (const [path, stamp] of known) if (!files.seen.has(path)) files.seen.set(path, stamp);
      return loaded;
    }
    this.generation = generation;
    this.loadedAt = performance.now();
    this.runningFiles = files;
    const old = this.version;
    this.version = loaded;
    scheduler.generation = generation;
    if (old !== null) {
      this.timers.cancelOf(old.generation);
      old.release();
    }
    for (const problem of neverCalled(loaded.callbacks(), this.options.protocol))
      this.log.warn(problem, { entry: this.options.entry });
    return null;
  }

  private attempt(generation: number, files: ScriptFiles): ScriptVersion | string {
    const emptied = this.runningFiles.emptied();
    if (emptied !== undefined) return `${emptied}: empty now, and it was not before`;
    let loaded = 'not enough memory' as ScriptVersion | string;
    this.access.beginLoad();
    try {
      this.parts.vm.attempt(() => {
        loaded = loadVersion(this.parts, generation, files);
      });
    } catch (error) {
      loaded = (error as Error).message;
    }
    const unenforced = this.access.endLoad(typeof loaded === 'string' ? null : files.sources);
    if (unenforced !== null && typeof loaded !== 'string') loaded.release();
    return unenforced ?? loaded;
  }
}
