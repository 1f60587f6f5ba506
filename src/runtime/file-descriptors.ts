/**
 * Keeps file descriptors free for storage and peers by refusing other connections near the process's limit, and detects
 * when the descriptors run out anyway.
 */
import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import { readOptional } from './optional-file.js';
import { setSharedInterval } from './timers.js';

/** Enough for a few concurrent probes and scrapes, and for the node's own files. */
const RESERVE = 16;
const CHECK_INTERVAL_MS = 250;

/** Returns the process's open-file limit, or null if /proc is unavailable. */
export function descriptorLimit(): number | null {
  const soft = /^Max open files\s+([0-9]+)/m.exec(readOptional('/proc/self/limits'))?.[1];
  return soft === undefined ? null : Number(soft);
}

/** The descriptors that connections may use. */
export interface DescriptorShares {
  /** The number of descriptors that only storage, peers and outgoing requests can use. */
  readonly reserved: number;
  /** Connections of each kind are refused once this many descriptors are open. */
  readonly api: number;
  readonly clients: number;
}

/** Divides an open-file limit. The API gets more than the clients, so that health checks work on a full node. */
export function sharesOf(limit: number): DescriptorShares {
  const reserved = Math.floor(Math.min(limit / 4, 128 + limit / 64, 1024));
  return { reserved, api: limit - reserved, clients: limit - reserved - Math.floor(reserved / 2) };
}

let shares: DescriptorShares | undefined;

export function descriptorShares(): DescriptorShares {
  shares ??= sharesOf(descriptorLimit() ?? Number.POSITIVE_INFINITY);
  return shares;
}

/**
 * Returns true if a connection that was just accepted must be closed to protect the reserve. The system always assigns
 * the lowest free descriptor, so opening a file shows that all lower ones are in use. That includes connections that have
 * sent nothing, and the files of a program that embeds the node.
 */
export function isOutOfDescriptors(kind: 'api' | 'clients'): boolean {
  const share = descriptorShares()[kind];
  if (share === Number.POSITIVE_INFINITY) return false;
  try {
    const lowestFree = NULL_DEVICE.open();
    NULL_DEVICE.close(lowestFree);
    return lowestFree > share;
  } catch (error) {
    return isExhaustion(error);
  }
}

const isExhaustion = (error: unknown): boolean => /^E[MN]FILE$/.test((error as NodeJS.ErrnoException).code ?? '');

export interface DescriptorEvents {
  /** Called once when descriptors run out, after the reserve has been released. */
  ranOut(): void;
  /** Called when descriptors are available again and the reserve has been refilled. */
  recovered(): void;
}

/** Opens and closes files. `open` throws the same errors as openSync. */
export interface Files {
  open(): number;
  close(fd: number): void;
}
const NULL_DEVICE: Files = { open: () => openSync(devNull, 'r'), close: closeSync };

/**
 * Detects exhaustion by periodically opening a file. Without free descriptors, an orchestrator would kill a node that
 * still serves its clients, so a few are held open and released on exhaustion.
 */
export class DescriptorWatch {
  private reserve: number[] = [];
  private exhausted = false;
  private readonly stopTimer: () => void;

  constructor(
    private readonly events: DescriptorEvents,
    private readonly files: Files = NULL_DEVICE,
  ) {
    this.reserve = this.acquire(RESERVE);
    this.stopTimer = setSharedInterval(CHECK_INTERVAL_MS, () => this.check());
  }

  check(): void {
    // Recovery requires twice the reserve, so that the next connection does not exhaust the descriptors again.
    const wanted = this.exhausted ? 2 * RESERVE : 1;
    const taken = this.acquire(wanted);
    const enough = taken.length === wanted;
    if (this.exhausted && enough) this.reserve = taken.splice(0, RESERVE);
    this.release(taken);
    if (enough === !this.exhausted) return;
    this.exhausted = !enough;
    if (enough) return this.events.recovered();
    this.release(this.reserve.splice(0));
    this.events.ranOut();
  }

  stop(): void {
    this.stopTimer();
    this.release(this.reserve.splice(0));
  }

  /** Opens up to `count` descriptors, and fewer if they run out. */
  private acquire(count: number): number[] {
    const taken: number[] = [];
    try {
      while (taken.length < count) taken.push(this.files.open());
    } catch (error) {
      if (!isExhaustion(error)) throw error;
    }
    return taken;
  }

  private release(fds: readonly number[]): void {
    for (const fd of fds) this.files.close(fd);
  }
}
