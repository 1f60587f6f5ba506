/**
 * Fuzzes simulated nodes with frames from a faulty member. The frames are well-formed and use the cluster's real names,
 * but their values are wrong.
 */
import t from 'tap';
import type { Frame } from '../../../../src/core/frames/index.js';
import type { Lane, Subscriber } from '../../../../src/core/ports.js';
import { Trace } from '../../../../src/sim/trace.js';
import { Cluster } from '../../../../src/sim/world/cluster.js';
import { NameService } from '../../../../src/sim/world/dns.js';
import { Network } from '../../../../src/sim/world/network.js';
import { SeededRandom } from '../../../../src/sim/world/random.js';
import type { SimNode, World } from '../../../../src/sim/world/sim-node.js';
import { VirtualTime } from '../../../../src/sim/world/time.js';
import fc from '../../../support/property.js';
import { ofLane } from '../../../wire/arbitrary.js';

const MESHES = 20;
const FRAMES = 200;
const CHANNELS = ['room', 'h1', 'p1', 'presence p1'];
const LATENCY = { minMs: 1, jitterMs: 0, slowShare: 0, slowMs: 0, spread: 1 };
/** These frames end the session, so only 5% of them are sent. Otherwise they would dominate the run. */
const HANDSHAKE_FRAMES = ['hello', 'accept', 'reject'];
const ENUM_FIELDS = ['kind', 'lane', 'reason', 'state', 'role', 'what', 'outcome'];
const SMALL = 6;

const lanes = {
  control: await fc.sample(ofLane('control'), { numRuns: 3000 }),
  data: await fc.sample(ofLane('data'), { numRuns: 3000 }),
};

class FuzzedCluster {
  private readonly time = new VirtualTime();
  private readonly random: SeededRandom;
  private readonly cluster: Cluster;
  private readonly epochs = [''];
  /** The number of fuzzed frames that were delivered. */
  delivered = 0;

  constructor(seed: number) {
    const { time } = this;
    this.random = new SeededRandom(seed, 'traitor');
    const network = new Network(time, new SeededRandom(seed), LATENCY, 10_000);
    network.watch = (_to, _from, _lane, frames) => {
      for (const frame of frames) if ('epoch' in frame) this.epochs[this.epochs.length % 9] = String(frame.epoch);
    };
    const world: World = {
      seed,
      time,
      network,
      names: new NameService(time, this.random, false),
      trace: new Trace(false),
      tuning: { profile: 'local' },
      history: [
        { channels: ['h*'], size: 10, ttlMs: 60_000 },
        { channels: ['p*'], size: 0, ttlMs: 0, presence: true },
      ],
      hooks: true,
      turns: { longShare: 0, spanMs: 0, timersFirst: false },
      events: {
        delivered: (_node, message, { subscribers }) => {
          for (const subscriber of subscribers) subscriber.onMessage(message);
          return { success: subscribers.size, fail: 0 };
        },
        gap: () => {},
        ready: () => {},
        replaced: (node) => this.cluster.endItself(node),
        presenceHook: (_node, _events, done) => done(),
        injected: () => {},
      },
    };
    this.cluster = new Cluster(world, this.random, 1, 1);
    for (let i = 0; i < 3; i++) this.cluster.addSite();
    for (const site of this.cluster.sites) this.cluster.start(site, this.cluster.sites);
    this.run(5000);
  }

  private run(ms: number): void {
    const end = this.time.now + ms;
    while (this.time.step(end));
  }

  /** Delivers one fuzzed frame from the last node to another node while the cluster keeps working. */
  injectFrame(): void {
    const { random, time, cluster } = this;
    // A node exits if it believes that another process has its node ID. Restart it, as an operator would.
    for (const site of cluster.sites) if (!cluster.isUp(site)) cluster.start(site, cluster.sites);
    const victim = cluster.sites[random.below(2)].node!;
    const link = victim.endpoint.openLinks().find(({ to }) => to.address === cluster.sites[2].address);
    const lane: Lane = random.chance(0.5) ? 'control' : 'data';
    const frame = this.mutate(random.pick<Frame>(lanes[lane])) as Frame;
    if (link !== undefined && (!HANDSHAKE_FRAMES.includes(frame.kind) || random.chance(0.05))) {
      this.delivered++;
      time.turn(victim, () => victim.mesh.received(link.link, lane, [frame]));
    }
    if (random.chance(0.05)) for (const node of cluster.nodes) this.work(node);
    this.run(link === undefined ? 100 : random.below(3));
  }

  private work(node: SimNode): void {
    const client: Subscriber = {
      id: node.mesh.subscriptions.newClientId(),
      onMessage: () => true,
      presence: { user: 'ann', info: '' },
    };
    this.time.turn(node, () => {
      for (const channel of CHANNELS.slice(0, 3)) {
        node.mesh.subscriptions.subscribe(client, channel, () => {});
        node.mesh.publish({ channel, data: new Uint8Array(3), binary: false }, {}, () => {});
      }
    });
  }

  private mutate(value: unknown, name = ''): unknown {
    const { random, cluster } = this;
    if (ENUM_FIELDS.includes(name) || value instanceof Uint8Array || random.chance(0.1)) return value;
    if (Array.isArray(value)) return value.map((one) => this.mutate(one, name));
    if (typeof value === 'object' && value !== null)
      return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, this.mutate(one, key)]));
    if (name === 'boot') return random.pick(cluster.sites).node!.mesh.boot;
    if (typeof value === 'number') return random.chance(0.8) ? random.below(SMALL) : value;
    if (typeof value !== 'string') return value;
    if (name.startsWith('channel')) return random.pick(CHANNELS);
    if (name === 'epoch') return random.pick(this.epochs);
    if (name === 'digest') return random.pick(cluster.sites).node!.mesh.cluster.digest();
    return /node|target|from|to|accuser|unconfirmed/i.test(name) ? random.pick(cluster.sites).nodeId : value;
  }
}

t.test('Mesh: does not throw on well-formed frames with arbitrary values from a member', async (t) => {
  let delivered = 0;
  for (let seed = 1; seed <= MESHES; seed++) {
    const mesh = new FuzzedCluster(seed);
    for (let i = 0; i < FRAMES; i++) mesh.injectFrame();
    delivered += mesh.delivered;
  }
  t.ok(delivered > (MESHES * FRAMES) / 2, `${delivered} frames were delivered`);
});
