/**
 * Publishes with idempotency keys to channels without history. Each call has several attempts on random nodes, which
 * race or follow each other. Each channel has one device, which moves between the nodes and is sometimes offline.
 */
import { RETRY_KEY_PREFIX } from '../../core/idempotency/automatic-key.js';
import type { SimSubscriber } from '../oracle/delivery-model.js';
import type { KeyChecker, KeyedCall } from '../oracle/key-checker.js';
import type { KeyShape } from '../scenario/keys.js';
import type { Cluster } from '../world/cluster.js';
import { SeededRandom } from '../world/random.js';
import type { SimNode } from '../world/sim-node.js';
import type { Workload } from './workload.js';

const MAX_REPEATS = 3;
const MAX_REPEAT_DELAY_MS = 4000;

export class KeyLoad {
  private readonly random: SeededRandom;
  private readonly channels: readonly string[];
  private readonly devices = new Map<string, SimSubscriber | null>();

  constructor(
    private readonly shape: KeyShape,
    private readonly cluster: Cluster,
    private readonly workload: Workload,
    readonly checker: KeyChecker,
  ) {
    this.random = new SeededRandom(cluster.world.seed, 'keys');
    this.channels = Array.from({ length: shape.channels }, (_, i) => `k${i}`);
  }

  begin(): void {
    const { random, shape } = this;
    this.after(random.exponential(shape.callMs), () => {
      this.begin();
      const channel = random.pick(this.channels);
      this.startCall(channel);
      if (random.chance(shape.moveShare)) this.after(random.logUniform(0.1, 100), () => this.moveDevice(channel));
    });
  }

  private startCall(channel: string): void {
    const { random, checker } = this;
    const prefix = random.chance(this.shape.retryKeyShare) ? RETRY_KEY_PREFIX : '';
    const call: KeyedCall = { channel, key: `${prefix}${checker.calls.length}`, attempts: [] };
    checker.calls.push(call);
    this.attempt(call);
    // A repeat does not wait for a result, because a proxy can repeat a request at any time.
    for (let left = random.integer(0, MAX_REPEATS); left > 0; left--)
      this.after(random.logUniform(0.1, MAX_REPEAT_DELAY_MS), () => this.attempt(call));
  }

  private attempt({ channel, key, attempts }: KeyedCall): void {
    this.onRandomNode((node) => {
      attempts.push(this.workload.publish(node, channel, key));
      // Sometimes add a publish without a key, to check that it does not overtake the attempt while the key is reserved.
      if (this.random.chance(0.1)) this.workload.publish(node, channel);
    });
  }

  private moveDevice(channel: string): void {
    const { workload, random } = this;
    const { time } = this.cluster.world;
    this.onRandomNode((node) => {
      const earlier = this.devices.get(channel);
      if (earlier?.node === node) workload.unsubscribe(earlier, channel);
      else if (earlier) time.at(time.now, earlier.node, () => workload.unsubscribe(earlier, channel));
      const isOffline = random.chance(this.shape.offlineShare);
      this.devices.set(channel, isOffline ? null : workload.subscribeOn(node, channel, random));
    });
  }

  private onRandomNode(act: (node: SimNode) => void): void {
    const { time } = this.cluster.world;
    const serving = this.cluster.nodes.filter(({ mesh }) => mesh.components.lifecycle.isServing());
    if (serving.length === 0) return;
    const node = this.random.pick(serving);
    time.at(time.now, node, () => act(node));
  }

  private after(ms: number, act: () => void): void {
    const { time } = this.cluster.world;
    time.at(time.now + ms, null, () => {
      if (!this.workload.stopped) act();
    });
  }
}
