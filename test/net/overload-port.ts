import type { BackendPort } from '../../src/net/backend-port.js';

/**
 * Reduces the backlog to 16, and makes the port behave as if newer connections were always waiting. Call it in the tick in
 * which the callers connect, so that all of them are in the kernel's queue.
 */
export async function overloadPort(port: BackendPort): Promise<void> {
  await new Promise(process.nextTick);
  port.stopSampling();
  Object.defineProperty(port.gate, 'hasAcceptedSinceTurn', { get: () => true, set() {} });
  for (let sample = 0; !port.gate.limit.isReduced; sample++) {
    if (sample === 20) throw new Error('the port has too few waiting connections for an overload');
    port.gate.accepted = 1;
    port.sample(1000);
  }
}
