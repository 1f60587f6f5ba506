/** The health port of `--workers`. The supervisor serves it, and moves it when `api.healthPort` has changed. */
import type { ApiConfig } from '../../config/schema.js';
import { MeshError } from '../../errors.js';
import { type HealthPortDeps, openHealthPort } from '../../node/health-port.js';

export class SupervisorHealthPort {
  private closePort: () => void = () => undefined;
  /** The latest move. Moves run one at a time. */
  private moved = Promise.resolve();

  constructor(
    private api: ApiConfig,
    private readonly deps: HealthPortDeps,
  ) {}

  /** Throws a MeshError if the port cannot be opened. */
  async open(): Promise<void> {
    this.closePort = await openHealthPort(this.api, this.deps);
  }

  /** Listens on this port instead, or on none for 0. If that fails, it logs the cause and keeps the current port. */
  moveTo(healthPort: number): void {
    this.moved = this.moved.then(async () => {
      if (healthPort === this.api.healthPort) return;
      const api = { ...this.api, healthPort };
      try {
        const close = await openHealthPort(api, this.deps);
        this.closePort();
        this.closePort = close;
        this.api = api;
        this.deps.log.info('the supervisor applied the new api.healthPort', { healthPort });
      } catch (error) {
        if (!(error instanceof MeshError)) throw error;
        this.deps.log.error('cannot apply the new api.healthPort', { error: error.message });
      }
    });
  }

  async close(): Promise<void> {
    await this.moved;
    this.closePort();
  }
}
