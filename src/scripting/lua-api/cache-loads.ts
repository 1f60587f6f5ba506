/**
 * Tracks the loads of the `cache` module that are in progress, and the callbacks that wait for them. A load ends with its
 * callback at the latest, because no Lua code runs in a callback that the CPU limit has stopped or in an abandoned
 * coroutine.
 */
import { setLongTimeout } from '../../runtime/timers.js';
import type { Outcome } from '../callbacks/scheduler.js';
import { ScriptError } from '../vm/stack.js';

/** Maximum number of unfinished loads of one callback. `lua.waitingCallbacks` limits the number of callbacks. */
const MAX_LOADS = 200;
const ABANDONED = 'cache: the load function did not return';

/** The part of a scheduler's thread that reports the end of its callback. */
export interface CacheCallback {
  done(thread: never, outcome: Outcome): void;
}

/** A callback that has begun at least one load. */
interface Loader {
  readonly loads: Set<number>;
  /** The ID of the last load that the callback waited for. */
  awaited: number | null;
}

/** Receives the error message that applies if the load has left no result in Lua. */
type Waiter = (problem: string) => void;

interface Load {
  readonly loader: Loader;
  readonly waiters: Waiter[];
  cancelTimeout?: () => void;
}

export class CacheLoads {
  private readonly loads = new Map<number, Load>();
  private readonly loaders = new Map<CacheCallback, Loader>();
  private lastId = 0;

  /** Registers a load of the callback, and returns its ID. */
  begin(callback: CacheCallback): number {
    const loader = this.loaders.get(callback) ?? this.watch(callback);
    if (loader.loads.size >= MAX_LOADS)
      throw new ScriptError(`cache: this callback already has ${MAX_LOADS} unfinished loads, which is the limit`);
    const id = ++this.lastId;
    loader.loads.add(id);
    this.loads.set(id, { loader, waiters: [] });
    return id;
  }

  isRunning(id: number): boolean {
    return this.loads.has(id);
  }

  /** Returns true if the load belongs to the callback, or waits for one of its loads through other callbacks. */
  wouldDeadlock(id: number, callback: CacheCallback): boolean {
    const caller = this.loaders.get(callback);
    let loader = this.loads.get(id)?.loader;
    while (loader !== undefined && loader !== caller) {
      loader = loader.awaited === null ? undefined : this.loads.get(loader.awaited)?.loader;
    }
    return loader !== undefined;
  }

  /** Calls `waiter` when a running load ends. The load times out `timeoutMs` after its first waiter has arrived. */
  wait(id: number, callback: CacheCallback, timeoutMs: number, waiter: Waiter): void {
    const load = this.loads.get(id);
    if (load === undefined) return waiter(ABANDONED);
    const caller = this.loaders.get(callback);
    if (caller !== undefined) caller.awaited = id;
    load.waiters.push(waiter);
    load.cancelTimeout ??= setLongTimeout(timeoutMs, () =>
      this.finish(id, `timeout: the cache's load function took over ${timeoutMs} ms (wait_seconds)`),
    );
  }

  /** Ends a load, unless it has already ended. */
  finish(id: number, problem = ABANDONED): void {
    const load = this.loads.get(id);
    if (load === undefined) return;
    this.loads.delete(id);
    load.loader.loads.delete(id);
    load.cancelTimeout?.();
    if (load.waiters.length === 0) return;
    // The scheduler may be unwinding the failed callback, so the waiters must not resume synchronously.
    setImmediate(() => {
      for (const waiter of load.waiters) waiter(problem);
    });
  }

  close(): void {
    for (const load of this.loads.values()) load.cancelTimeout?.();
  }

  /** Ends the callback's loads when it ends. The scheduler replaces `done` when it reuses the thread. */
  private watch(callback: CacheCallback): Loader {
    const loader: Loader = { loads: new Set(), awaited: null };
    this.loaders.set(callback, loader);
    const { done } = callback;
    callback.done = (thread, outcome) => {
      this.loaders.delete(callback);
      for (const id of loader.loads) this.finish(id, outcome.error?.split('\n', 1)[0]);
      done(thread, outcome);
    };
    return loader;
  }
}
