/** Measures the CPU use of unrelated programs, which distorts results. */
import { readFileSync } from 'node:fs';

/** Returns the total and busy clock ticks since boot. Steal time, which a hypervisor gives to other machines, counts as busy. */
function ticks() {
  const [user, nice, system, idle, wait, irq, soft, steal] = readFileSync('/proc/stat', 'latin1')
    .split(/\s+/, 9)
    .slice(1)
    .map(Number);
  const busy = user + nice + system + irq + soft + steal;
  return { all: busy + idle + wait, busy };
}

/** Returns the ticks used by this process and its terminated children. */
function ownTicks() {
  // Field 3 follows the parenthesized name. Fields 14 to 17 are CPU times.
  const fields = readFileSync('/proc/self/stat', 'latin1').split(') ').at(-1).split(' ');
  return fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0);
}

/** Returns a function that reports the fraction of the machine that other programs have used since this call. */
export function watchBackgroundLoad() {
  const [before, own] = [ticks(), ownTicks()];
  return () => {
    const now = ticks();
    return Math.max(0, (now.busy - before.busy - (ownTicks() - own)) / (now.all - before.all));
  };
}
