/**
 * The standard health service, which reports the same state as `/readyz`.
 *
 * A client applies the status of a `Watch` to the address that it connected to. If that address is a proxy, one node
 * that is not ready would make all nodes unusable. Such a node therefore ends the call, and the proxy passes the client's
 * next `Watch` to another node.
 */
import type { Server, ServerWritableStream, ServiceDefinition, UntypedServiceImplementation } from '@grpc/grpc-js';
import type { HealthImplementation } from 'grpc-health-check';
import { MeshError } from '../../errors.js';
import { lazyPackage } from '../../runtime/lazy.js';
import { setSharedInterval } from '../../runtime/timers.js';
import type { RequestGuard } from '../auth/request-guard.js';
import { statusOf } from './auth-interceptor.js';
import { isForwarded } from './forwarded.js';

export const healthCheck = lazyPackage<typeof import('grpc-health-check')>('grpc-health-check');

const UPDATE_INTERVAL_MS = 500;
/** Repeating the status at this interval prevents proxy timeouts. */
const REPEAT_INTERVAL_MS = 20_000;
/** A client starts its next `Watch` at once, so this delay limits its rate while no node is ready. */
const END_DELAY_MS = 100;

type Status = 'SERVING' | 'NOT_SERVING';
type Watch = ServerWritableStream<{ readonly service: string }, { readonly status: Status | 'SERVICE_UNKNOWN' }>;

export class GrpcHealth {
  /** Serves `Check` and `List`. It is null until the first call on the port. */
  private checks: HealthImplementation | null = null;
  private status: Status = 'NOT_SERVING';
  private readonly watches = new Set<Watch>();
  private readonly timers = [
    setSharedInterval(UPDATE_INTERVAL_MS, () => this.update()),
    setSharedInterval(REPEAT_INTERVAL_MS, () => this.repeat()),
  ];

  constructor(
    private readonly guard: RequestGuard,
    private readonly services: readonly string[],
  ) {}

  addTo(server: Server): void {
    this.checks = new (healthCheck().HealthImplementation)(
      Object.fromEntries(this.services.map((name) => [name, this.status])),
    );
    this.checks.addToServer({
      addService: (service, methods) =>
        server.addService(service as ServiceDefinition, {
          ...(methods as UntypedServiceImplementation),
          watch: (call: Watch) => this.watch(call),
        }),
    });
    this.update();
  }

  /** Reports the status if it has changed. */
  update(): void {
    if (this.checks === null) return;
    const status = this.guard.notReadyReasons().length === 0 ? 'SERVING' : 'NOT_SERVING';
    if (status === this.status) return;
    this.status = status;
    for (const name of this.services) this.checks.setStatus(name, status);
    for (const call of this.watches) {
      // NOT_SERVING would fail the client's calls until its next Watch has reached another node.
      if (status === 'NOT_SERVING' && isForwarded(call.metadata)) this.end(call);
      else if (this.services.includes(call.request.service)) this.send(call);
    }
  }

  /** Reports NOT_SERVING and ends every `Watch`, because a proxy need not identify itself. */
  drain(): void {
    this.update();
    for (const call of this.watches) this.end(call);
  }

  stop(): void {
    for (const stop of this.timers) stop();
  }

  private watch(call: Watch): void {
    this.send(call);
    if (this.guard.refusesConnections || (this.status === 'NOT_SERVING' && isForwarded(call.metadata))) {
      const timer = setTimeout(() => this.end(call), END_DELAY_MS);
      call.once('cancelled', () => clearTimeout(timer));
      return;
    }
    this.watches.add(call);
    call.once('cancelled', () => this.watches.delete(call));
  }

  private repeat(): void {
    for (const call of this.watches) if (isForwarded(call.metadata) && call.writableLength === 0) this.send(call);
  }

  private send(call: Watch): void {
    call.write({ status: this.services.includes(call.request.service) ? this.status : 'SERVICE_UNKNOWN' });
  }

  private end(call: Watch): void {
    this.watches.delete(call);
    call.emit('error', statusOf(new MeshError('not_ready', 'this node is not ready; watch another node')));
  }
}
