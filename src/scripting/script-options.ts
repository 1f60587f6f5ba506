/**
 * A script's options: the settings of its listener combined with the `lua` section. config/schema.ts documents them.
 */

import type { LuaConfig, ServerConfig } from '../config/schema.js';
import type { ClientsConfig } from '../config/sections/clients.js';
import type { ThrottleLimits } from './callbacks/callback-throttle.js';
import type { RecentError } from './script-errors.js';

export type ScriptOptions = Pick<ServerConfig, 'protocol' | 'bind' | 'entry' | 'options' | 'maxPayloadBytes'> &
  Partial<Pick<ServerConfig, 'origins'>> &
  Pick<
    LuaConfig,
    | 'dialect'
    | 'cpuLimitMs'
    | 'memoryLimitMb'
    | 'contextBytes'
    | 'reloadSeconds'
    | 'pendingMessages'
    | 'waitingCallbacks'
    | 'callTimeoutSeconds'
    | 'redis'
    | 'http'
  > & {
    /** The listener inherits these settings unless its `options` override them. */
    readonly clients?: ClientsConfig;
    /** True if a local trial accepts clients from any address. */
    readonly isInsecure?: boolean;
    /** See `ScriptSlot`. */
    readonly hasDefaultSibling?: boolean;
    /**
     * Overrides the callback throttle, for tests and benchmarks that send many messages in one event-loop iteration.
     */
    readonly pace?: ThrottleLimits;
  };

export interface ScriptStats {
  /** Number of callbacks that have started. */
  readonly callbacks: number;
  /** Number of callbacks that have failed. */
  readonly errors: number;
  /** Number of suspended callbacks. */
  readonly waiting: number;
  /** Number of connections that the script tracks. */
  readonly connections: number;
  /** Number of active timers. */
  readonly timers: number;
  /** Number of successful reloads. */
  readonly reloads: number;
  /** Bytes that Lua has allocated. */
  readonly memoryBytes: number;
  /** Size of the VM's WebAssembly memory, which includes allocator overhead and never shrinks. */
  readonly reservedBytes: number;
}

export interface ScriptInfo {
  /** The entry file and its parent folder. */
  readonly entry: string;
  /** True for one of the entry scripts that come with lumesh. */
  readonly isBundled: boolean;
  /** A hash that is the same on every node that runs the same files. */
  readonly version: string;
  /** Seconds since the running version was loaded. */
  readonly seconds: number;
  /** The error that prevents the files on disk from loading, or null if they are the running version. */
  readonly refused: string | null;
  /** True if the reload ran out of memory in a VM that held other data, so the files may be valid. */
  readonly isRefusedForMemory: boolean;
  /** The fraction of the memory limit that survived the last full garbage collection. */
  readonly retainedRatio: number;
  /** The warning that the script retains over half of its memory limit, or null. */
  readonly memoryWarning: string | null;
  /** Recent errors, newest first. */
  readonly latest: readonly RecentError[];
}
