/** Passes publishes through each node's admission queue, with limits that a small workload reaches. */
import { AdmissionQueue } from '../../flow-control/admission-queue.js';
import type { DeliveryModel } from '../oracle/delivery-model.js';
import type { SimNode } from '../world/sim-node.js';

const LIMITS = { maxFloor: 4, slowMs: 500, burstWaitMs: 500, overloadWaitMs: 100, maxBytes: 50 };

export class AdmittedPublishes {
  private readonly queues = new Map<SimNode, AdmissionQueue>();
  /** The publishes that have neither been refused nor finished. */
  private readonly open = new Set<{ readonly node: SimNode }>();

  constructor(
    private readonly oracle: DeliveryModel,
    private readonly count: (name: string) => void,
  ) {}

  /** Calls `publish` unless the queue refuses it. `publish` must call its argument when it has a result. */
  admit(node: SimNode, channel: string, publish: (finished: () => void) => void): void {
    const queue = this.queues.get(node) ?? new AdmissionQueue(node.clock, LIMITS, () => this.count('publishes shed'));
    const request = { node };
    this.queues.set(node, queue);
    this.open.add(request);
    const close = (): void => {
      if (!this.open.delete(request))
        this.oracle.reportViolation('a request has one result', `${node.name} ended a publish twice`, channel);
    };
    const start = (): void => {
      const operation = queue.begin(channel);
      publish(() => {
        queue.end(operation);
        close();
      });
    };
    if (queue.isOpen) return start();
    this.count('publishes that waited for admission');
    queue.wait({ user: undefined, channel, bytes: 1, start, refuse: close });
  }

  convergenceBlocker(): string | null {
    for (const { node } of this.open) if (node.alive) return `a publish on ${node.name} has no result`;
    for (const [node, { isOpen }] of this.queues) if (node.alive && !isOpen) return `${node.name} admits no publishes`;
    return null;
  }
}
