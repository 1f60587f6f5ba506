/** Implements the core's Clock and Random ports with the system's monotonic clock and random source. */
import { randomFillSync } from 'node:crypto';
import type { Clock, Random } from '../core/ports.js';

/** Creates a clock whose timers do not keep the process alive. */
export function createClock(): Clock {
  let turn: (() => void)[] = [];
  let spare: (() => void)[] = [];
  const runTurn = () => {
    const due = turn;
    turn = spare;
    let next = 0;
    try {
      while (next < due.length) due[next++]();
    } finally {
      // A node may keep running after an exception, so the remaining callbacks must not be lost.
      if (next < due.length) {
        if (turn.length === 0) setImmediate(runTurn);
        turn = due.slice(next).concat(turn);
      }
      due.length = 0;
      spare = due;
    }
  };
  return {
    now: () => performance.now(),
    after(ms, fn) {
      const timer = setTimeout(fn, ms);
      timer.unref();
      return () => clearTimeout(timer);
    },
    defer(fn) {
      if (turn.push(fn) === 1) setImmediate(runTurn);
    },
  };
}

/** Returns the CPU time that all threads of the process have used. */
export function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

export function createRandom(): Random {
  const pool = new Uint32Array(256);
  let left = 0;
  const uint32 = () => {
    if (left === 0) {
      randomFillSync(pool);
      left = pool.length;
    }
    return pool[--left];
  };
  return { uint32, fraction: () => uint32() / 0x100000000 };
}
