/** The context that the core's components receive. */
import type { Tuning } from './mesh-options.js';
import type { Ports } from './ports.js';
import type { Timeouts } from './timeouts.js';

/** The node's identity, settings, clock, log and metrics. The components of one node share a single instance. */
export interface CoreContext extends Pick<Ports, 'clock' | 'log' | 'meter' | 'usage'> {
  readonly selfId: string;
  /** The instance ID of this process. */
  readonly boot: number;
  readonly tuning: Tuning;
  readonly timeouts: Timeouts;
}
