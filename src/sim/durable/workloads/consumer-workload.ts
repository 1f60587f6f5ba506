/**
 * The workload of named consumers in a durable run. Each channel has a pool of workers and a device. The first channel has
 * a second pool, whose abandoned messages become dead letters.
 */

import { consumersIn } from '../../../core/history/consumers/record.js';
import { ConsumerModel } from '../oracle/consumer-model.js';
import { DEAD_LETTERS, DeadLetters } from '../oracle/dead-letters.js';
import type { LogModel } from '../oracle/log-model.js';
import { ConsumerClients, type ConsumerStage } from './consumer-clients.js';
import { Device } from './devices.js';
import { Workers } from './workers.js';

const DEVICE = 'phone';

export class ConsumerWorkload {
  readonly clients: ConsumerClients;
  readonly deadLetters: DeadLetters;
  private readonly models: ConsumerModel[] = [];
  private readonly devices: Device[] = [];
  private deadLetterPool: Workers | null = null;

  constructor(private readonly stage: ConsumerStage) {
    this.clients = new ConsumerClients(stage);
    this.deadLetters = new DeadLetters(stage.cluster.rosters);
  }

  begin(): void {
    const { clients, deadLetters } = this;
    const logs = this.stage.models;
    if (logs.length === 0) return;
    for (const log of logs) {
      const workers = new Workers(clients, this.addModel('workers', log));
      const device = new Device(
        clients,
        this.addModel(DEVICE, log),
        this.stage.scenario.hasAcks === true && log === logs[0],
      );
      this.devices.push(device);
      clients.repeat(300, (node) => workers.pull(node));
      clients.repeat(2500, (node) => device.subscribe(node));
    }
    const model = this.addModel('fragile', logs[0], (id) => deadLetters.has(id));
    const settings = { maxAttempts: clients.random.pick([1, 1, 2]), deadLetterChannel: DEAD_LETTERS };
    const pool = new Workers(clients, model, settings);
    this.deadLetterPool = pool;
    clients.repeat(200, (node) => pool.pull(node));
    clients.repeat(400, (node) => clients.isDraining && deadLetters.read(node));
  }

  private addModel(name: string, log: LogModel, isDeadLetter?: (id: number) => boolean): ConsumerModel {
    const model = new ConsumerModel(name, log, {
      now: () => this.clients.now,
      blocksChannel: name !== DEVICE && log.channel.whenFull === 'refuse',
      isDeadLetter,
      report: (invariant, text) => this.stage.report(invariant, text, log.channel.name),
    });
    this.models.push(model);
    return model;
  }

  /** Call it when a backup begins. The returned function forgets what the consumers have done since then, for a restore. */
  checkpoint(): () => void {
    const rollbacks = this.models.map((model) => model.checkpoint());
    this.deadLetters.backupBegan();
    return () => {
      this.clients.restores++;
      this.deadLetters.rollBack();
      for (const device of this.devices) device.restored();
      for (const [i, { name, log }] of this.models.entries()) {
        const channel = log.channel.name;
        const copies = this.stage.cluster.sites.flatMap(({ disk }) => disk.logs.get(channel) ?? []);
        const ids = copies.flatMap(({ attachments }) => consumersIn(channel, attachments));
        const hasConsumer = ids.some((id) => id.name === name);
        rollbacks[i](Math.max(0, ...copies.map(({ head }) => head.lastOffset)), hasConsumer);
      }
    };
  }

  backupEnded(isShared: boolean): void {
    this.deadLetters.backupEnded(isShared);
    for (const model of this.models) model.backupEnded();
  }

  /** Returns null once every message is acknowledged, is a dead letter or was reported as a gap, otherwise the reason. */
  convergenceBlocker(): string | null {
    for (const model of this.models) {
      const offset = model.firstUnfinished();
      if (offset !== null) return `${model.name} has not finished offset ${offset} of ${model.log.channel.name}`;
    }
    for (const device of this.devices) {
      const reason = device.convergenceBlocker();
      if (reason !== null) return reason;
    }
    const pool = this.deadLetterPool;
    // A last attempt is handed out alone, so a pull whose node has crashed explains one such dead letter.
    const unseen = [...this.deadLetters.synced].filter((id) => !pool?.received.has(id));
    return unseen.length > (pool?.openPulls ?? 0)
      ? `no worker has received the dead letters #${unseen.join(', #')}`
      : null;
  }
}
