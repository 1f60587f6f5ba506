/** A durable cluster whose operator takes cluster backups and restores them. */

import { storingMembers } from '../../../src/core/history/durable/model/roster.js';
import type { RestoreOptions } from '../../../src/sim/durable/faults/backups.js';
import { rosterBlocker } from '../../../src/sim/durable/oracle/convergence.js';
import type { DurableScenario } from '../../../src/sim/durable/scenario.js';
import type { DurableSite } from '../../../src/sim/durable/site.js';
import { DurableStage } from './durable-stage.js';

export class BackupStage extends DurableStage {
  readonly backups = this.sim.nemesis.backups;

  constructor(overrides: Partial<DurableScenario> = {}) {
    super({ profile: 'backups', ...overrides });
    this.sim.savedPositions!.begin();
  }

  /** Publishes a message, and lets a device go offline with its position. */
  publishAndSave(site: DurableSite): number | null {
    const id = this.publish(site);
    this.sim.savedPositions!.save();
    return id;
  }

  /** Makes the command copy only the site's store. */
  copyOnly({ nodeId }: DurableSite): void {
    this.backups.command.membersToCopy = (roster) => storingMembers(roster).filter((one) => one.nodeId === nodeId);
  }

  /** Returns false if the command refuses. */
  backUp(api: DurableSite): boolean {
    const results: boolean[] = [];
    this.backups.takeClusterBackup(api, (isTaken) => results.push(isTaken));
    this.sim.waitFor(() => (results.length > 0 ? null : 'the backup is running'));
    return results[0];
  }

  /** Restores all nodes, and waits until the devices have returned. */
  restore(options?: RestoreOptions): this {
    this.backups.restore(() => {}, options);
    this.run(500).sim.waitFor(() => rosterBlocker(this.cluster) ?? this.sim.savedPositions!.convergenceBlocker());
    return this;
  }

  count(name: string): number {
    return this.cluster.coverage.get(name) ?? 0;
  }
}
