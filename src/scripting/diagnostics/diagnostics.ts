/** Connects the reports of slow and suspended callbacks to a script's VM and scheduler. */
import { setSharedInterval } from '../../runtime/timers.js';
import type { Scheduler } from '../callbacks/scheduler.js';
import type { ScriptOptions } from '../script-options.js';
import type { Vm } from '../vm/vm.js';
import { ScriptLines } from './script-lines.js';
import { SlowCallbacks } from './slow-callbacks.js';
import { WaitingCallbacks } from './waiting-callbacks.js';

const CHECK_MS = 1000;

export class Diagnostics {
  readonly slow: SlowCallbacks;
  readonly waiting: WaitingCallbacks;
  readonly close: () => void;

  constructor(vm: Vm, scheduler: Scheduler<unknown>, options: Pick<ScriptOptions, 'entry' | 'cpuLimitMs'>) {
    const lines = new ScriptLines(vm.stack, options.entry);
    this.slow = new SlowCallbacks(scheduler, lines, options, vm.log);
    this.waiting = new WaitingCallbacks(scheduler, lines, options.entry, vm.log);
    vm.cpu.sampler = this.slow;
    this.close = setSharedInterval(CHECK_MS, () => this.waiting.check());
  }
}
