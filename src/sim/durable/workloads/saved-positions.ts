/** Devices that go offline with a position, and return after a restore. Some left before its backup, and some after it. */

import { formatPosition, positionAt } from '../../../core/history/log/position.js';
import type { Position, SubscribeOutcome } from '../../../core/message/message.js';
import { SeededRandom } from '../../world/random.js';
import type { SimNode } from '../../world/sim-node.js';
import type { LogModel } from '../oracle/log-model.js';
import { ConsumerClients, type ConsumerStage } from './consumer-clients.js';

const SAVE_MS = 150;
const RETURN_MS = 100;
/** The number of devices with a position in the backup, and of those with a lost one, that return after each restore. */
const DEVICES = 6;

interface Saved {
  readonly model: LogModel;
  readonly position: Position;
}

export class SavedPositions {
  private readonly clients: ConsumerClients;
  private readonly saved = new Map<string, Saved>();
  /** The devices that have had no response since the last restore, and whether that restore has lost their position. */
  private returning = new Map<Saved, boolean>();

  constructor(private readonly stage: ConsumerStage) {
    this.clients = new ConsumerClients(stage, new SeededRandom(stage.scenario.seed, 'saved positions'));
  }

  begin(): void {
    const { clients } = this;
    clients.repeat(SAVE_MS, () => this.save());
    clients.repeat(RETURN_MS, (node) => {
      if (this.returning.size > 0) this.subscribe(node, clients.random.pick([...this.returning.keys()]));
    });
  }

  /** Lets a device go offline with the newest position of each channel. */
  save(): void {
    for (const model of this.stage.models) {
      const position = model.lastPosition();
      if (position.offset > 0) this.saved.set(`${model.channel.name} ${formatPosition(position)}`, { model, position });
    }
  }

  /** Call it when a backup begins. The returned function is called after a restore. */
  checkpoint(): () => void {
    this.save();
    return () => {
      const all = [...this.saved.values()];
      const lost = all.filter((one) => !this.isOnDisk(one));
      const kept = all.filter((one) => !lost.includes(one));
      // The positions next to the end of the backup are the most likely to be misjudged.
      const select = ([nearest, ...rest]: Saved[]): Saved[] =>
        nearest === undefined ? [] : [nearest, ...this.clients.random.shuffle(rest).slice(0, DEVICES - 1)];
      const devices = [...select(kept.reverse()), ...select(lost)];
      this.returning = new Map(devices.map((one) => [one, lost.includes(one)]));
    };
  }

  private isOnDisk({ model, position: { epoch, offset } }: Saved): boolean {
    return this.stage.cluster.sites.some(({ disk }) => {
      const head = disk.logs.get(model.channel.name)?.head;
      return head !== undefined && offset <= head.lastOffset && positionAt(head.epochHistory, offset).epoch === epoch;
    });
  }

  private subscribe({ mesh }: SimNode, device: Saved): void {
    const { model, position: since } = device;
    const subscriber = { id: `saved ${this.clients.now}`, onMessage: () => true };
    const done = (outcome: SubscribeOutcome): void => {
      mesh.subscriptions.unsubscribeAll(subscriber);
      this.check(device, outcome);
    };
    mesh.subscriptions.subscribe(subscriber, model.channel.name, done, { since });
  }

  private check(device: Saved, outcome: SubscribeOutcome): void {
    const { model, position: since } = device;
    const { workload, report } = this.stage;
    const isLost = this.returning.get(device);
    if (isLost === undefined || !outcome.ok || !outcome.history?.position) return;
    const { recovered, reason, replay, position } = outcome.history;
    if (reason === 'unavailable') return;
    this.returning.delete(device);
    this.clients.count(`${isLost ? 'lost' : 'restored'} positions ${recovered ? 'recovered' : 'refused'}`);
    if (!recovered) return model.checkFailedRecovery('a device', since, position, String(reason));
    const text = `a device recovered from ${formatPosition(since)}`;
    if (isLost) return report('lost positions are refused', `${text}, which no copy has`, model.channel.name);
    for (const message of replay) workload.see(model, message);
    if (since.offset + replay.length !== position.offset)
      report(
        'recovered clients have every message',
        `${text} to offset ${position.offset} with ${replay.length} messages`,
        model.channel.name,
      );
  }

  /** Returns null once every device has had a response, otherwise the reason. */
  convergenceBlocker(): string | null {
    const [device] = this.returning.keys();
    return device === undefined ? null : `a device cannot subscribe to ${device.model.channel.name} after a restore`;
  }
}
