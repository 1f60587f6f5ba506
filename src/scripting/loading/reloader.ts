/**
 * Holds the running script version and replaces it when a file changes. The new version is compiled and run in its own
 * environment, and takes over only if that succeeds. Suspended callbacks finish in the old version.
 */

import { sep } from 'node:path';
import { FilePoller, type Stamps } from '../../config/reload/file-poller.js';
import { recordInternalError } from '../../core/monitoring/internal-error.js';
import type { Log } from '../../core/ports.js';
import { setSharedInterval } from '../../runtime/timers.js';
import { neverCalled } from '../callbacks/callback-names.js';
import type { ScriptAccess } from '../connections/script-access.js';
import type { Timers } from '../lua-api/timer.js';
import type { ScriptInfo, ScriptOptions } from '../script-options.js';
import { MemoryWarning } from './memory-warning.js';
import { ScriptFiles } from './script-files.js';
import { loadVersion, type ScriptVersion, type VersionDeps } from './script-version.js';

/**
 * Number of polls per `reloadSeconds`. One poll detects a change, and the next confirms that the file is no longer
 * being written.
 */
const POLLS_PER_INTERVAL = 2;
const MEMORY_CHECK_MS = 1000;
/**
 * If a load runs out of memory although the VM held less than this fraction of its limit, the new version itself is
 * too large, and a restart would fail too.
 */
const NEARLY_EMPTY = 1 / 8;
/** Above this fraction of the limit, allocator overhead may leave no memory for a new version. */
const CROWDED = 3 / 4;

export class Reloader {
  reloads = 0;
  /** The hash of the running version. It covers only the files that the top level has loaded, because each node runs different callbacks. */
  digest = '';
  /** The files of the most recent load attempt, whether it is in progress, succeeded or failed. */
  files: ScriptFiles;
  readonly memoryWarning: MemoryWarning;
  private version: ScriptVersion | null = null;
  /** Number of load attempts, which is also the newest generation number. */
  private attempts = 0;
  private watch: NodeJS.Timeout | undefined;
  private loadedAt = 0;
  private readonly changes = new FilePoller();
  /** The error from the most recent load attempt, if it failed. */
  private refused: string | null = null;
  /** True if that attempt ran out of memory in a VM that held other data, so the files may be valid. */
  private isRefusedForMemory = false;
  private stopMemoryChecks: (() => void) | undefined;
  /** The files of the running version. */
  private runningFiles: ScriptFiles;

  constructor(
    private readonly options: Pick<ScriptOptions, 'protocol' | 'entry' | 'reloadSeconds'>,
    private readonly log: Log,
    private readonly deps: VersionDeps,
    private readonly timers: Timers,
    private readonly access: ScriptAccess,
  ) {
    this.files = new ScriptFiles(options.entry);
    this.runningFiles = this.files;
    this.memoryWarning = new MemoryWarning(deps.vm, log, this.shortEntry, () => this.running.largestTables());
    deps.scheduler.activate = (generation) => deps.environments.activate(generation);
  }

  /** The version that new callbacks use. */
  get running(): ScriptVersion {
    return this.version as ScriptVersion;
  }

  about(): Omit<ScriptInfo, 'latest'> {
    const seconds = Math.floor((performance.now() - this.loadedAt) / 1000);
    return {
      entry: this.shortEntry,
      version: this.digest,
      seconds,
      refused: this.refused,
      isRefusedForMemory: this.isRefusedForMemory,
      retainedRatio: this.memoryWarning.retainedRatio,
      memoryWarning: this.memoryWarning.text,
      isBundled: this.runningFiles.isBundled,
    };
  }

  /** The entry file and its parent folder. */
  private get shortEntry(): string {
    return this.options.entry.split(sep).slice(-2).join('/');
  }

  /** Loads the first version and starts watching its files. Returns the load error, or null. */
  start(): string | null {
    const problem = this.load();
    if (problem !== null) return problem;
    this.stopMemoryChecks = setSharedInterval(MEMORY_CHECK_MS, () => this.memoryWarning.check());
    if (this.options.reloadSeconds > 0) {
      this.watch = setInterval(() => this.poll(), (this.options.reloadSeconds * 1000) / POLLS_PER_INTERVAL).unref();
    }
    return null;
  }

  /** Reloads if a file has changed. A failed version is logged once and retried only after another change. */
  private poll(): void {
    if (this.deps.scheduler.running !== null) return;
    const now = this.changes.since(this.files.seen);
    if (now !== null) this.reload(now);
  }

  /** Loads a new version. The running version stays if the new one fails. */
  reload(known: Stamps = this.files.seen): void {
    const problem = this.replace(known);
    this.refused = problem;
    const { entry } = this.options;
    if (problem !== null) {
      const cause = this.isRefusedForMemory ? ' for lack of memory' : '';
      this.log.error(`script reload failed${cause}; keeping the running version`, {
        event: 'scripts_refused',
        entry,
        problem,
      });
      return;
    }
    this.reloads++;
    this.memoryWarning.reset();
    this.log.info('scripts reloaded', {
      event: 'scripts_reloaded',
      entry,
      version: this.digest,
    });
  }

  close(): void {
    clearInterval(this.watch);
    this.stopMemoryChecks?.();
  }

  /**
   * Loads a new version beside the running one, whose data may have filled the VM. Returns the load error, or null.
   * Making room blocks the node for two garbage collections, so a VM that is not crowded first tries without it.
   */
  private replace(known: Stamps): string | null {
    const { memory, memoryBytes } = this.deps.vm;
    this.isRefusedForMemory = false;
    let outcome = memoryBytes > memory.limitBytes * CROWDED ? null : this.loadBeside(known);
    if (outcome !== null && !outcome.ranOutOfMemory) return outcome.problem;
    memory.withRoomForReload(() => {
      const { retainedBytes } = memory;
      outcome = this.loadBeside(known);
      this.isRefusedForMemory = outcome.ranOutOfMemory && retainedBytes > memory.limitBytes * NEARLY_EMPTY;
      return outcome.problem === null;
    });
    return outcome!.problem;
  }

  private loadBeside(known: Stamps): { readonly problem: string | null; readonly ranOutOfMemory: boolean } {
    const { vm, scheduler } = this.deps;
    const { refusals } = vm.memory;
    const problem = this.load(known);
    if (problem === null) return { problem, ranOutOfMemory: false };
    const ranOutOfMemory = vm.memory.refusals > refusals || problem.includes('not enough memory');
    // The string methods of a failed version would keep its data alive.
    vm.wasm.withSpare(() => scheduler.activateVersion(this.running));
    return { problem, ranOutOfMemory };
  }

  /**
   * Loads a new version and returns its error, or null. `known` holds the current change stamps of the previous
   * version's files.
   */
  private load(known: Stamps = new Map()): string | null {
    const { scheduler } = this.deps;
    const generation = ++this.attempts;
    const { entry } = this.options;
    const files = new ScriptFiles(entry, (warning) => this.log.warn(warning, { entry }));
    this.files = files;
    const loaded = this.attempt(generation, files);
    if (typeof loaded === 'string') {
      this.timers.cancelOf(generation);
      // Watch the files of both versions, because the fix may be in either.
      for (const [path, stamp] of known) if (!files.seen.has(path)) files.seen.set(path, stamp);
      return loaded;
    }
    this.loadedAt = performance.now();
    this.runningFiles = files;
    this.digest = files.digest();
    const old = this.version;
    this.version = loaded;
    scheduler.generation = generation;
    if (old !== null) {
      this.timers.cancelOf(old.generation);
      old.release();
    }
    for (const problem of neverCalled(loaded.callbacks(), this.options.protocol)) this.log.warn(problem, { entry });
    return null;
  }

  private attempt(generation: number, files: ScriptFiles): ScriptVersion | string {
    const emptied = this.runningFiles.emptied();
    if (emptied !== undefined) return `${emptied}: the file has become empty`;
    let loaded = 'not enough memory' as ScriptVersion | string;
    this.access.beginLoad();
    try {
      this.deps.vm.attempt(() => {
        loaded = loadVersion(this.deps, generation, files);
      });
    } catch (error) {
      // A script's own errors are plain errors. The reload fails either way, so the running version stays in use.
      if ((error as Error).name !== 'Error') recordInternalError(this.deps.vm, 'the loading of a script', error);
      loaded = (error as Error).message;
    }
    const unenforced = this.access.endLoad(
      typeof loaded === 'string' ? null : { sources: new Map(files.sources), callbacks: loaded.callbacks() },
    );
    if (unenforced !== null && typeof loaded !== 'string') loaded.release();
    return unenforced ?? loaded;
  }
}
