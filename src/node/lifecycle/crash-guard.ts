/**
 * Decides whether a node exits after an uncaught exception. Exiting is the safest response, because a restart rebuilds
 * all state. But the same input or stored data can trigger the same bug on every node, so a node exits only with the
 * permission of the other members, and they permit one exit at a time.
 */
import type { Mesh } from '../../core/mesh/mesh.js';
import { recordInternalError } from '../../core/monitoring/internal-error.js';
import type { PeerRequest } from '../../core/peers/request.js';
import type { Ports } from '../../core/ports.js';
import { LogLimiter } from '../../core/util/log-limiter.js';

/** The minimum time between the exits of two nodes. */
const EXIT_INTERVAL_MS = 600_000;
/** A node without permission asks again after one to two times this delay, so that two nodes do not keep colliding. */
const RETRY_MS = 30_000;
/** An exception that repeats is logged at most once in this time. */
const LOG_INTERVAL_MS = 10_000;

interface Permission {
  readonly nodeId: string;
  readonly grantedAt: number;
  /** The number of other members at that time. */
  readonly members: number;
}

export class CrashGuard {
  private readonly request: PeerRequest<string, boolean>;
  private granted: Permission | null = null;
  private readonly logLimiter = new LogLimiter(LOG_INTERVAL_MS);
  /** True from the first uncaught exception until the process exits. */
  hasFailed = false;

  constructor(
    private readonly mesh: Pick<Mesh, 'nodeId' | 'cluster'>,
    private readonly ports: Pick<Ports, 'clock' | 'random' | 'log' | 'meter'>,
    /** Makes the data directory ignore all further changes. */
    private readonly stopWrites: () => void,
  ) {
    this.request = mesh.cluster.defineRequest({ op: 'crash-guard.exit' }, (nodeId, respond) =>
      respond(this.permits(nodeId)),
    );
  }

  /** Handles an uncaught exception. The node's state is in doubt from now on, so none of it may reach the disk. */
  failed(error: unknown, exit: () => void): void {
    if (!this.logLimiter.allows(this.ports.clock.now())) return this.ports.meter.count('internal_errors_total');
    const isFirst = !this.hasFailed;
    this.hasFailed = true;
    this.stopWrites();
    recordInternalError(this.ports, 'this node', error);
    if (isFirst) this.askToExit(exit);
  }

  /** A member that does not respond cannot refuse, so a node that has lost all its peers exits. */
  private askToExit(exit: () => void): void {
    const { clock, random, log } = this.ports;
    this.request.sendToAll(this.mesh.nodeId, (responses) => {
      if (![...responses.values()].includes(false)) {
        log.error('exiting after an uncaught exception');
        return exit();
      }
      log.error(
        'this node keeps running after an uncaught exception, because another node has recently had one too; it no longer writes to its data directory; restart it',
        { event: 'internal_error' },
      );
      clock.after(RETRY_MS * (1 + random.fraction()), () => this.askToExit(exit));
    });
  }

  /** Permits an exit once the interval has passed and the node that exited last has been restarted or replaced. */
  private permits(nodeId: string): boolean {
    const granted = this.granted;
    const now = this.ports.clock.now();
    const members = this.mesh.cluster.members().length;
    if (granted !== null && granted.nodeId === nodeId) return true;
    if (granted !== null && (now - granted.grantedAt < EXIT_INTERVAL_MS || members < granted.members)) return false;
    this.granted = { nodeId, grantedAt: now, members };
    return true;
  }
}
