/** Reports that a backend port turns connections away. */
import { recordDrop } from '../core/monitoring/drop-reasons.js';
import type { Backplane } from './backplane.js';

const WORDING = {
  what: 'Backend connections are turned away because they arrive faster than this node can serve them.',
  cure: 'Reuse connections, lower the rate, or add CPU time or nodes.',
};

/** The kernel does not report how many attempts a port has ignored, so each call counts as one refused request. */
export function recordPortOverload(backplane: Backplane, setting: string): void {
  recordDrop(backplane, 'request_overload', { port: setting }, 1, WORDING);
}
