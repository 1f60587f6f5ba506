/** What one configured server tells its script: a server's and the `lua` settings together (config/schema.ts has types, defaults and docs). */
import type { ClientsConfig } from '../config/clients-schema.js';
import type { LuaConfig, ServerConfig } from '../config/schema.js';
import type { PaceLimits } from './callback-throttle.js';
import type { RecentError } from './script-errors.js';

export type ScriptOptions = Pick<ServerConfig, 'protocol' | 'bind' | 'entry' | 'options' | 'maxPayloadBytes'> &
  Pick<
    LuaConfig,
    | 'dialect'
    | 'cpuLimitMs'
    | 'memoryLimitMb'
    | 'contextBytes'
    | 'reloadSeconds'
    | 'pendingMessages'
    | 'waitingCallbacks'
    | 'redis'
    | 'http'
  > & {
    /** The listener inherits these settings unless its `options` override them. */
    readonly clients?: ClientsConfig;
    /** Where somebody calls whole floods within one event-loop turn and wants them handled in it (tests, benchmarks). */
    readonly pace?: PaceLimits;
  };

export interface ScriptStats {
  /** Callbacks started, and those that ended with an error. */
  readonly callbacks: number;
  readonly errors: number;
  /** Callbacks that wait now. */
  readonly waiting: number;
  /** Connections that the script knows. */
  readonly connections: number;
  /** Timers that are set. */
  readonly timers: number;
  /** Times the scripts were swapped for a newer version. */
  readonly reloads: number;
  /** Bytes that the VM holds. */
  readonly memoryBytes: number;
  /** WebAssembly memory of the VM, which never shrinks: those bytes and what malloc keeps around them. */
  readonly reservedBytes: number;
}

export interface ScriptInfo {
  /** The entry file with its folder. */
  readonly entry: string;
  /** The same on every node that runs the same files. */
  readonly version: string;
  /** Since it was loaded. */
  readonly seconds: number;
  /** Why the files as they are now do not load; null while they run. */
  readonly refused: string | null;
  /** What went wrong lately, the last one first. */
  readonly latest: readonly RecentError[];
}
